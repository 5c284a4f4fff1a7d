package system

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// The users and groups of a twin, by index. Each twin has its own IDs for them, since quotas count in the whole
// cluster. Each user has the group with the same index; ann and bob are also in team, and no user is in foreign.
const (
	superuser = iota
	ann
	bob
	eve
	team
	foreign
	identities
)

// twin is one of two trees that are built alike from a seed.
type twin struct {
	t       *testing.T
	direct  *client.Client
	root    string // the mount of the whole file system
	top     string // the tree, on that mount
	outside string // a directory beside it, which the mount of the subdirectory does not show
	mount   string // the mount through which users work
	work    string // the tree on that mount
	firstID uint32
	quotas  []twinQuota

	rng *rand.Rand
	odd int // percentage of the inodes that are not open to all users
}

// twinQuota is a hard limit.
type twinQuota struct {
	path string
	of   admin.QuotaOf
	what string
	most uint64
}

// entry describes the inode at a path. Its users and groups are indexes, so that both twins compare equal.
type entry struct {
	kind     inode.Kind
	content  string
	mode     uint32
	uid, gid uint32
	xattrs   map[string]string
	flags    inode.Extra
	goal     uint8
	trash    uint32
	ino      inode.Ino
}

// same compares what cp -a copies, and the flags that only root sets.
func (e entry) same(o entry) bool {
	return e.kind == o.kind && e.content == o.content && e.mode == o.mode && e.uid == o.uid && e.gid == o.gid &&
		maps.Equal(e.xattrs, o.xattrs) && e.flags&inode.Guards == o.flags&inode.Guards
}

func (e entry) String() string {
	if e.kind == 0 {
		return "nothing"
	}
	return fmt.Sprintf("%v %04o %d:%d %v %q %x", e.kind, e.mode, e.uid, e.gid, e.flags, e.content, e.xattrs)
}

// listing is a whole tree by relative path.
type listing map[string]entry

func (l listing) paths() []string { return slices.Sorted(maps.Keys(l)) }

// below lists the paths in and below dir that are of the given kinds, or of any kind if none is given.
func (l listing) below(dir string, kinds ...inode.Kind) []string {
	return slices.DeleteFunc(l.paths(), func(p string) bool {
		return !strings.HasPrefix(p+"/", dir+"/") && dir != "." || len(kinds) > 0 && !slices.Contains(kinds, l[p].kind)
	})
}

func (l listing) String() string {
	var b strings.Builder
	for _, p := range l.paths() {
		fmt.Fprintf(&b, "%-16s %v\n", p, l[p])
	}
	return b.String()
}

func oneOf[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

func (w *twin) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *twin) at(path string) string { return filepath.Join(w.top, path) }

// id returns this twin's user or group ID for an index.
func (w *twin) id(index uint32) uint32 {
	if index == superuser {
		return 0
	}
	return w.firstID + index
}

func (w *twin) index(id uint32) uint32 { return id - min(id, w.firstID) }

func (w *twin) credential(user uint32) *syscall.Credential {
	c := &syscall.Credential{Uid: w.id(user), Gid: w.id(user), Groups: []uint32{w.id(user)}}
	if user == ann || user == bob {
		c.Groups = append(c.Groups, w.id(team))
	}
	return c
}

// outcome is how a command has ended.
type outcome struct {
	ok       bool
	out, err string
}

// run runs a command as a user, in the tree.
func (w *twin) run(user uint32, args ...string) outcome {
	w.t.Helper()
	cmd := exec.CommandContext(w.t.Context(), args[0], args[1:]...)
	var out, errs bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.work, &out, &errs
	cmd.Stdin = strings.NewReader("y\n") // for the tools that ask
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "HOME=/nonexistent"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: w.credential(user)}
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		w.must(err)
	}
	return outcome{err == nil, out.String(), errs.String()}
}

// as makes system calls as a user. Only the calling thread changes its identity, so f must not start goroutines.
func (w *twin) as(user uint32, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const keep = ^uintptr(0)
	call := func(trap, a, b uintptr) {
		if _, _, e := unix.RawSyscall(trap, a, b, keep); e != 0 {
			panic(e)
		}
	}
	become := func(c *syscall.Credential) {
		call(unix.SYS_SETRESUID, keep, 0)
		if _, _, e := unix.RawSyscall(unix.SYS_SETGROUPS, uintptr(len(c.Groups)), uintptr(unsafe.Pointer(&c.Groups[0])), 0); e != 0 {
			panic(e)
		}
		call(unix.SYS_SETRESGID, keep, uintptr(c.Gid))
		call(unix.SYS_SETRESUID, keep, uintptr(c.Uid))
	}
	become(w.credential(user))
	defer become(w.credential(superuser))
	f()
}

// can reports whether a user can open a path of the tree for reading and, if it is a directory, search it.
func (w *twin) can(user uint32, path string) (yes bool) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(w.work, path)
	}
	if st, err := os.Stat(path); err == nil && st.IsDir() {
		path += "/."
	}
	w.as(user, func() {
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		yes = err == nil && unix.Close(fd) == nil
	})
	return yes
}

// target calls f, as root, with what tools would ask about a path.
func (w *twin) target(path string, f func(*admin.Target) error) {
	w.t.Helper()
	t, err := admin.OpenEntry(w.t.Context(), path)
	w.must(err)
	defer t.Close()
	w.must(f(t))
}

// build makes the tree: a random directory s, a clone d of s that has changed since, and an empty directory e.
func (w *twin) build() {
	w.odd = oneOf(w.rng, 10, 20, 40)
	w.must(os.MkdirAll(w.top, 0o755))
	w.must(unix.Chmod(w.top, oneOf[uint32](w.rng, 0o777, 0o777, 0o777, 0o755)))
	w.must(os.MkdirAll(w.outside, 0o755))
	w.makeDir("s", 0)
	w.makeDir("e", 3)
	for _, p := range w.list().below("s", inode.File) {
		if w.rng.IntN(6) == 0 { // give the file a first name that not every user can find
			hidden := filepath.Join(oneOf(w.rng, w.outside, w.at("private")), strings.ReplaceAll(p, "/", "-"))
			w.must(os.MkdirAll(filepath.Dir(hidden), 0o700))
			w.must(os.Rename(w.at(p), hidden))
			w.must(os.Link(hidden, w.at(p)))
		} else if w.rng.IntN(6) == 0 {
			w.must(os.Link(w.at(p), w.at(p+"h")))
		}
	}
	w.target(w.top, func(top *admin.Target) (err error) {
		w.target(w.at("s"), func(s *admin.Target) error {
			_, err = top.CopyTree(w.t.Context(), s, wire.CopyArgs{Name: "d", Time: 1, Links: true})
			return nil
		})
		return err
	})
	w.drift("d", oneOf(w.rng, 10, 40))
}

// makeDir makes a directory with random contents. Names begin with the kind of inode, so that a merge meets inodes of
// the same kind.
func (w *twin) makeDir(dir string, depth int) {
	w.must(os.Mkdir(w.at(dir), 0o777))
	for i := range (3 - depth) + w.rng.IntN(2)*min(3-depth, 1) {
		name := func(kind string) string { return fmt.Sprintf("%s/%s%d", dir, kind, i) }
		switch n := w.rng.IntN(20); {
		case depth < 2 && (n < 4 || i == 0):
			w.makeDir(name("d"), depth+1)
		case n < 15:
			w.write(name("f"))
			w.dress(name("f"), inode.File)
		case n < 17:
			w.must(os.Symlink("nowhere", w.at(name("l"))))
			w.dress(name("l"), inode.Symlink)
		case n < 18:
			w.must(unix.Mkfifo(w.at(name("p")), 0o666))
			w.dress(name("p"), inode.FIFO)
		default:
			w.must(unix.Mknod(w.at(name("c")), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
			w.dress(name("c"), inode.CharDev)
		}
	}
	w.dress(dir, inode.Dir)
}

func (w *twin) write(path string) {
	w.must(os.WriteFile(w.at(path), bytes.Repeat(fmt.Appendf(nil, "%08x\n", w.rng.Uint32()), 1+w.rng.IntN(400)), 0o666))
}

// netBind is a security.capability with CAP_NET_BIND_SERVICE.
var netBind = []byte{1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}

// dress gives an inode owners, a mode and extended attributes. The owner never has fewer rights than others.
func (w *twin) dress(path string, kind inode.Kind) {
	odd := func() bool { return w.rng.IntN(100) < w.odd }
	path = w.at(path)
	uid, gid := oneOf[uint32](w.rng, ann, ann, ann, bob, eve, superuser), oneOf[uint32](w.rng, ann, bob, team, team, foreign, superuser)
	w.must(os.Lchown(path, int(w.id(uid)), int(w.id(gid))))
	if kind == inode.Symlink {
		return
	}
	mode, rights := oneOf[uint32](w.rng, 0o666, 0o666, 0o644, 0o4755, 0o2777), []uint16{0, 4, 6}
	if odd() {
		mode = oneOf[uint32](w.rng, 0o600, 0o640, 0o660, 0o444, 0o622, 0o6750)
	}
	if kind == inode.Dir {
		if mode, rights = 0o777, []uint16{0, 1, 5, 7}; odd() {
			mode = oneOf[uint32](w.rng, 0o700, 0o700, 0o766, 0o755, 0o770, 0o711, 0o733, 0o555, 0o1777, 0o1777, 0o2777)
		}
	}
	w.must(unix.Chmod(path, mode))
	if odd() && mode&0o200 != 0 {
		list := inode.ACL{
			{Tag: inode.ACLUserObj, Perm: uint16(mode >> 6 & 7)},
			{Tag: inode.ACLUser, Perm: oneOf(w.rng, rights...), ID: w.id(oneOf[uint32](w.rng, ann, bob))},
			{Tag: inode.ACLGroupObj, Perm: uint16(mode >> 3 & 7)},
			{Tag: inode.ACLGroup, Perm: oneOf(w.rng, rights...), ID: w.id(team)},
			{Tag: inode.ACLMask, Perm: oneOf(w.rng, rights[1:]...)},
			{Tag: inode.ACLOther, Perm: uint16(mode & 7)},
		}
		w.must(unix.Setxattr(path, inode.XattrAccess, list.Encode(), 0))
	}
	if name := oneOf(w.rng, "user.note", "trusted.note", inode.XattrCaps); odd() && (kind == inode.File || kind == inode.Dir && name != inode.XattrCaps) {
		w.must(unix.Setxattr(path, name, netBind, 0))
	}
}

// drift changes the given percentage of the entries below a directory.
func (w *twin) drift(dir string, percent int) {
	all := w.list()
	for _, p := range all.below(dir) {
		kind := all[p].kind
		if kind == inode.Dir && w.rng.IntN(100) < 2*percent || w.rng.IntN(100) < percent {
			w.dress(p, kind)
		}
		switch hit := w.rng.IntN(100) < percent; {
		case hit && kind == inode.File && w.rng.IntN(3) > 0:
			w.write(p)
		case hit && kind != inode.Dir:
			w.must(os.Remove(w.at(p)))
		}
	}
}

// setFlags gives flags to a few of the paths.
func (w *twin) setFlags(paths []string) {
	all, flagged := w.list(), map[inode.Ino]bool{} // an immutable file takes no further flag through another name
	for _, p := range paths {
		flag := oneOf(w.rng, inode.Immutable, inode.AppendOnly, inode.Undeletable, inode.NoOwner)
		if w.rng.IntN(400) < w.odd && p != "." && !flagged[all[p].ino] {
			flagged[all[p].ino] = true
			w.must(w.direct.SetExtra(w.t.Context(), all[p].ino, flag, 0))
		}
	}
}

// setQuotas sets up to two quotas that are nearly used up, and one outside the tree.
func (w *twin) setQuotas() {
	all := w.list()
	for range oneOf(w.rng, 0, 0, 1, 2) {
		q := twinQuota{path: w.top, what: oneOf(w.rng, "inodes", "size", "length")}
		switch w.rng.IntN(4) {
		case 0:
			q.of = admin.QuotaOf{Kind: wire.QuotaOfUser, ID: w.id(ann)}
		case 1:
			q.of = admin.QuotaOf{Kind: wire.QuotaOfGroup, ID: w.id(team)}
		default:
			q.path = w.at(oneOf(w.rng, append(all.below(".", inode.Dir), "e", "e")...))
		}
		if q.most = w.used(q) + w.rng.Uint64N(3); q.what != "inodes" {
			q.most += w.rng.Uint64N(3000)
		}
		w.limit(q, &q.most)
		w.quotas = append(w.quotas, q)
	}
	w.limit(twinQuota{path: w.outside, what: "inodes"}, new(uint64(1000)))
}

// dropQuotas removes the twin's quotas: thousands of them would slow a long run down.
func (w *twin) dropQuotas() {
	for _, q := range append(w.quotas, twinQuota{path: w.outside, what: "inodes"}) {
		if _, err := os.Stat(q.path); err == nil {
			w.limit(q, nil)
		}
	}
}

func (w *twin) limit(q twinQuota, most *uint64) {
	w.target(q.path, func(t *admin.Target) error {
		_, err := t.SetQuota(w.t.Context(), q.of, wire.QuotaArgs{Hard: map[string]*uint64{q.what: most}})
		return err
	})
}

// used returns the use of a quota, or 0 if its directory is gone.
func (w *twin) used(q twinQuota) (n uint64) {
	if _, err := os.Stat(q.path); errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	w.target(q.path, func(t *admin.Target) error {
		info, err := t.Quota(w.t.Context(), q.of)
		if err == nil {
			n = info.Used[q.what]
		}
		return err
	})
	return n
}

// list reads the tree through the client library, which shows the flags, and makes the mounts hand over their writes.
func (w *twin) list() listing { return w.listAt(w.top) }

func (w *twin) listAt(top string) listing {
	w.t.Helper()
	n := client.Node{Attr: inode.Attr{Ino: inode.Root}}
	for name := range strings.SplitSeq(strings.TrimPrefix(top, w.root+"/"), "/") {
		var err error
		n, err = w.direct.Lookup(w.t.Context(), n.Attr.Ino, name)
		w.must(err)
	}
	all := listing{}
	var walk func(path string, a *inode.Attr)
	walk = func(path string, a *inode.Attr) {
		all[path] = w.describe(filepath.Join(top, path), a)
		if a.Kind != inode.Dir {
			return
		}
		dir, err := w.direct.OpenDir(w.t.Context(), a.Ino)
		w.must(err)
		var names []client.DirEntry
		w.must(dir.Read(w.t.Context(), 0, func(e client.DirEntry) bool { names = append(names, e); return true }))
		w.must(dir.Close())
		for _, e := range names {
			walk(filepath.Join(path, e.Name), &e.Node.Attr)
		}
	}
	walk(".", &n.Attr)
	return all
}

func (w *twin) describe(path string, a *inode.Attr) entry {
	e := entry{
		kind: a.Kind, mode: a.Mode, uid: w.index(a.Uid), gid: w.index(a.Gid), flags: a.Extra, goal: a.Goal, trash: a.Trash,
		ino: a.Ino, xattrs: map[string]string{},
	}
	switch {
	case a.Kind == inode.File && a.Size > 1<<20:
		e.content = fmt.Sprint(a.Size)
	case a.Kind == inode.File:
		text, err := os.ReadFile(path)
		w.must(err)
		e.content = fmt.Sprintf("%d %08x", len(text), crc32.ChecksumIEEE(text))
	}
	if a.Flags&inode.HasXattr == 0 {
		return e
	}
	names, err := w.direct.ListXattr(w.t.Context(), a.Ino)
	w.must(err)
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		value, err := w.direct.GetXattr(w.t.Context(), a.Ino, name)
		w.must(err)
		e.xattrs[name] = string(w.renumber(name, value, w.index))
	}
	return e
}

// renumber changes the users and groups in an extended attribute that is an access list.
func (w *twin) renumber(name string, value []byte, by func(uint32) uint32) []byte {
	if !inode.IsACL(name) {
		return value
	}
	list, err := inode.ParseACL(value)
	w.must(err)
	for i := range list {
		if list[i].ID != inode.ACLNoID {
			list[i].ID = by(list[i].ID)
		}
	}
	return list.Encode()
}

// imitate has a user give a path the attributes of want with system calls, as far as the permissions allow.
func (w *twin) imitate(user uint32, path string, has, want entry) {
	path = filepath.Join(w.work, path)
	values := map[string][]byte{}
	for name, value := range want.xattrs {
		values[name] = w.renumber(name, []byte(value), w.id)
	}
	w.as(user, func() { // what is refused shows in the comparison that follows
		if has.uid != want.uid || has.gid != want.gid {
			_ = os.Lchown(path, int(w.id(want.uid)), int(w.id(want.gid)))
		}
		if want.kind == inode.Symlink {
			return
		}
		_ = unix.Chmod(path, 0o700)
		for name := range has.xattrs {
			if values[name] == nil {
				_ = unix.Removexattr(path, name)
			}
		}
		// Set the ACL last, since it may take away the right to set other attributes.
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(values))) {
			_ = unix.Setxattr(path, name, values[name], 0)
		}
		_ = unix.Chmod(path, want.mode)
	})
}
