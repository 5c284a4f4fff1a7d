package image

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// Dump reads an image, checks everything that it holds twice, and writes it as
// text: a line an inode with its chunks, sessions, servers, totals. What is wrong
// inside a readable image is returned behind the text.
func Dump(w io.Writer, r io.Reader) error {
	s, m, err := Read(r)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "image index=%d term=%d written=%s state=%s cluster=%s\n",
		m.Index, m.Term, stamp(m.Time), stamp(s.Time()), s.Cluster())
	if m.Digest != 0 {
		fmt.Fprintf(out, "digest %016x\n", m.Digest)
	}
	for _, i := range s.Servers() {
		fmt.Fprintf(out, "server %s addr=%s labels=%q seen=%s\n", i.ID, i.Addr, i.Labels, stamp(i.Seen))
	}
	for _, r := range state.TopologyOf(s).Records() {
		fmt.Fprintf(out, "topology server=%s disk=%016x %s=%q\n", r.Server, r.Disk, r.Kind, r.Text)
	}
	for _, d := range s.Disks() {
		fmt.Fprintf(out, "disk %016x server=%s path=%q state=%s\n", d.ID, d.Server, d.Path, d.State)
	}
	for _, d := range state.Drains(s) {
		fmt.Fprintf(out, "drain server=%s disk=%016x by=%q marked=%v bytes=%d since=%s removable=%v\n",
			d.Server, d.Disk, d.By, d.Marked, d.Bytes, stamp(d.Since), d.Ended != 0)
	}
	for _, c := range state.ClassesOf(s).Named() {
		fmt.Fprintf(out, "class %s\n", &c.ClassDef)
	}
	if k := state.ClusterKeysOf(s); k != nil {
		fmt.Fprintf(out, "key step=%s old=%s new=%s leaked=%v since=%s retired=%d chain=%d\n",
			k.Step, k.Old, k.New, k.Leaked, stamp(k.Since), len(k.Retired), len(k.Chain))
	}
	dumpCredentials(out, state.CredentialsOf(s))
	for _, i := range s.Sessions() {
		fmt.Fprintf(out, "session %d host=%q mount=%q path=%q readonly=%v opened=%s",
			i.ID, i.Host, i.Mount, i.Path, i.ReadOnly, stamp(i.Opened))
		if i.Credential != "" {
			fmt.Fprintf(out, " credential=%q root=%s", i.Credential, i.Root)
		}
		fmt.Fprintln(out)
	}
	for _, e := range state.Events(s) {
		fmt.Fprintf(out, "event %d time=%s kind=%q subject=%q id=%q text=%q by=%q host=%q omitted=%d\n",
			e.Seq, stamp(e.Time), e.Kind, e.Subject, e.ID, e.Text, e.By, e.Host, e.Omitted)
	}
	s.Inodes(func(a inode.Attr) bool {
		dumpInode(out, s, &a)
		return true
	})
	dumpSnaps(out, s)
	if reserved := state.StripesOf(s).Reserved(); len(reserved) > 0 {
		fmt.Fprintf(out, "reserved %v\n", reserved)
	}
	t := s.Totals()
	fmt.Fprintf(out, "totals inodes=%d files=%d dirs=%d symlinks=%d others=%d orphans=%d chunks=%d leases=%d length=%d\n",
		t.Inodes, t.Files, t.Dirs, t.Symlinks, t.Others, t.Orphans, t.Chunks, t.Leases, t.Length)
	if err := out.Flush(); err != nil {
		return err
	}
	if err := s.Check(); err != nil {
		return fmt.Errorf("the image contradicts itself: %w", err)
	}
	return nil
}

func stamp(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

func dumpCredentials(w io.Writer, t state.Credentials) {
	for _, k := range t.All() {
		fmt.Fprintf(w, "credential %q key=%s added=%s generation=%d rule=%s",
			k.Name, k.Key, stamp(k.Added), k.Rule.Generation, state.RuleText(&k.Rule))
		if e := k.Export; e != nil {
			fmt.Fprintf(w, " enrolled=%s dir=%d line=%d from=%s", e.Origin, e.Dir, e.Line, e.From)
		}
		if k.Rotating() {
			fmt.Fprintf(w, " oldkey=%s", k.OldKey)
		}
		fmt.Fprintln(w)
	}
	for _, l := range t.Exports() {
		fmt.Fprintf(w, "export %d %s %q %s\n", l.Number, l.From, l.Path, l.Options())
	}
	for _, r := range t.Retired() {
		fmt.Fprintf(w, "retired %s credential=%q time=%s rotated=%v\n", r.Key, r.Name, stamp(r.Time), r.Rotated)
	}
}

// dumpSnaps writes the snapshots, and the versions with the chunks that were saved for them.
func dumpSnaps(w io.Writer, s *state.State) {
	t := state.SnapsOf(s)
	for _, root := range t.Roots() {
		p := t.Policy(root)
		fmt.Fprintf(w, "snapshots root=%s path=%q every=%s keep=%q admin=%v since=%s limit=%d\n",
			root, s.PathOf(root), time.Duration(p.Every), p.Keep, p.Admin, stamp(p.Since), p.Limit)
		for _, k := range t.OfRoot(root) {
			fmt.Fprintf(w, "  snapshot %d name=%q time=%s scheduled=%v admin=%v versions=%d\n",
				k.ID, k.Name, stamp(k.Time), k.Scheduled, k.Admin, t.Saved(k.ID))
			for _, h := range k.Holds {
				fmt.Fprintf(w, "    hold %q admin=%v until=%s\n", h.Name, h.Admin, stamp(h.Until))
			}
		}
	}
	t.EachVersion(func(own inode.Ino, from, to inode.SnapID) {
		a, _ := s.Attr(own)
		fmt.Fprintf(w, "version snapshots=%d-%d ", from, to)
		dumpInode(w, s, &a)
	})
}

func dumpInode(w io.Writer, s *state.State, a *inode.Attr) {
	path := s.PathOf(a.Ino)
	if path == "" {
		path = fmt.Sprintf("(held by %v)", s.Holds(a.Ino))
	}
	fmt.Fprintf(w, "%s %s mode=%04o nlink=%d uid=%d gid=%d goal=%d trash=%d size=%d atime=%d mtime=%d ctime=%d btime=%d gen=%d",
		a.Kind, a.Ino, a.Mode, a.Nlink, a.Uid, a.Gid, a.Goal, a.Trash, a.Size, a.Atime, a.Mtime, a.Ctime, a.Btime, a.Gen)
	if a.Kind == inode.CharDev || a.Kind == inode.BlockDev {
		fmt.Fprintf(w, " rdev=%d", a.Rdev)
	}
	if classes := state.ClassesOf(s); classes.Of(a.Ino).Named() {
		fmt.Fprintf(w, " class=%q state=%s", classes.Of(a.Ino).Name, classes.StateOf(a.Ino))
	}
	fmt.Fprintf(w, " path=%q", path)
	if target, ok := s.Target(a.Ino); ok {
		fmt.Fprintf(w, " target=%q", target)
	}
	for name := range strings.SplitSeq(string(s.Xattrs(a.Ino)), "\x00") {
		if name != "" {
			v, _ := s.Xattr(a.Ino, name)
			fmt.Fprintf(w, " xattr=%q:%d", name, len(v))
		}
	}
	fmt.Fprintln(w)
	s.FileChunks(a.Ino, 0, 1<<32-1, func(c state.ChunkSlot) bool {
		fmt.Fprintf(w, "  chunk %d %s version=%d", c.Index, c.ID, c.Version)
		if c.Valid != chunk.Size {
			fmt.Fprintf(w, " valid=%d", c.Valid)
		}
		if c.Lease != 0 {
			fmt.Fprintf(w, " lease=%d min=%d fresh=%v", c.Lease, c.Min, c.Fresh)
		}
		if t, coded := state.StripesOf(s).At(&c); coded {
			fmt.Fprintf(w, " bare=%v\n    stripe %s length=%d valid=%d parts=%v",
				c.Bare, t.Geometry, t.Length, t.Valid, t.List())
			if len(t.Hidden) > 0 {
				fmt.Fprintf(w, " hidden=%x", bytes.TrimRight(t.Hidden, "\x00"))
			}
		}
		fmt.Fprintln(w)
		return true
	})
}
