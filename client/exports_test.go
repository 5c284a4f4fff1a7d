package client

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// load loads exports in which every user who is named is root.
func (c *cluster) load(text string) *wire.LoadExportsReply {
	c.t.Helper()
	tool := c.admin()
	list, err := tool.Exports(bg)
	if err != nil {
		c.t.Fatal(err)
	}
	table, _, err := exports.Parser{
		Owner:    func(string) (auth.User, error) { return auth.User{}, nil },
		Verifier: func(p exports.Password) exports.Verifier { return exports.Verifier(p.Key(list.Cluster).Public()) },
	}.Parse(text)
	if err != nil {
		c.t.Fatal(err)
	}
	reply, err := tool.LoadExports(bg, wire.LoadExportsArgs{Table: codec.Append(nil, &table)})
	if err != nil {
		c.t.Fatal(err)
	}
	return reply
}

// keyless is connect under the exports.
func (c *cluster) keyless(change func(*Config)) *Client {
	c.t.Helper()
	return c.connect(func(cfg *Config) {
		if cfg.Key = nil; change != nil {
			change(cfg)
		}
	})
}

// A client without a key comes in only by a line, keeps its session over a restart of the master, and writes what it
// has accepted before a load takes its rights.
func TestUnderExports(t *testing.T) {
	c := startCluster(t, 1, false)
	refused := func(cfg Config, code status.Code, text string) {
		t.Helper()
		cfg.Masters = []string{c.ClientAddr}
		if _, err := Connect(bg, cfg); !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s with %q: %v", cfg.Path, cfg.Password, err)
		}
	}
	refused(Config{}, status.Access, "no exports are loaded")
	holder := c.connect(nil)
	dir, err := holder.Make(bg, wire.Make{Parent: inode.Root, Name: "a", What: inode.Dir, Mode: 0o777})
	if err != nil {
		t.Fatal(err)
	}
	c.load("127.0.0.1 /a rw,alldirs,maproot=0,password=secret")
	refused(Config{Path: "/a"}, status.Access, "needs a password")
	refused(Config{Path: "/a", Password: "guess"}, status.Access, "is wrong")
	refused(Config{Path: "/a/..", Password: "secret"}, status.Access, `no export of "/"`)
	refused(Config{Path: "/a/none", Password: "secret"}, status.NotFound, "/a/none")
	cl := c.keyless(func(cfg *Config) { cfg.Path, cfg.Password, cfg.MaxDirty = "/a", "secret", time.Hour })
	if _, err := cl.GetAttr(bg, inode.Root); !errors.Is(err, status.Stale) || cl.Root() != dir.Attr.Ino {
		t.Errorf("outside of %d: %v", cl.Root(), err)
	}
	id, f := cl.ses.ID(), create(t, cl, "f")
	c.StopMaster()
	c.StartMaster()
	write(t, f, []byte("accepted"), 0)

	if r := c.load("* /b\n* /a ro,maproot=0,password=secret"); r.Changed != 1 || r.LockedOut != 0 {
		t.Errorf("%+v", r)
	}
	if _, err := f.WriteAt(bg, []byte("x"), 0, WriteFlags{}); !errors.Is(err, status.ReadOnly) {
		t.Error(err)
	}
	other := c.connect(func(cfg *Config) { cfg.Path = "/a" })
	if got := read(t, open(t, other, "f"), 0, 9); string(got) != "accepted" || cl.ses.ID() != id {
		t.Errorf("the file has %q; session %d after %d", got, cl.ses.ID(), id)
	}
	if r := c.load("* /a ro,maproot=0,password=secret"); r.Changed != 0 {
		t.Errorf("by another number of its line: %+v", r)
	}
	if r := c.load("* /a password=another"); r.LockedOut != 1 {
		t.Errorf("%+v", r)
	}
	eventually(t, "it is locked out", func() bool { return cl.LockedOut() != nil })
	if err := cl.LockedOut(); !errors.Is(err, status.LockedOut) || !strings.Contains(err.Error(), "is wrong") {
		t.Error(err)
	}
}

// A client that comes back from another address goes on under the line for that one.
func TestEnrolledAgain(t *testing.T) {
	c := startCluster(t, 1, false)
	c.load("127.0.0.2 / ro,maproot=0\n127.0.0.1 / rw,maproot=0")
	p := startProxy(t, c.ClientAddr)
	p.alias.Store(true)
	cl := c.keyless(func(cfg *Config) { cfg.Masters = []string{p.ln.Addr().String()} })
	id := cl.ses.ID()
	if !cl.ReadOnly() {
		t.Fatal("it is under the line of another address")
	}
	p.alias.Store(false)
	p.part(false)
	eventually(t, "it may write", func() bool { return !cl.ReadOnly() })
	f := create(t, cl, "f")
	write(t, f, []byte("text"), 0)
	if err := f.Sync(bg, false); err != nil || cl.ses.ID() != id {
		t.Errorf("session %d after %d: %v", cl.ses.ID(), id, err)
	}
}

// The next process finishes the session of a killed one, though it has made up another key.
func TestIntentsUnderExports(t *testing.T) {
	c := startCluster(t, 1, false)
	c.load("* / rw,maproot=0")
	intents := filepath.Join(t.TempDir(), "intents")
	killed := c.keyless(func(cfg *Config) { cfg.Intents = intents })
	create(t, killed, "f")
	killed.stop()
	killed.closing.Store(true)
	killed.async.close(false)
	next := c.keyless(func(cfg *Config) { cfg.Intents = intents })
	if _, err := next.Lookup(bg, next.Root(), "f"); err != nil || next.async.file == nil {
		t.Errorf("with the intent log %v: %v", next.async.file, err)
	}
	if list, err := c.admin().Exports(bg); err != nil || list.Exports[0].Mounts != 1 {
		t.Errorf("%+v, %v", list, err)
	}
	if err := next.Close(bg); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(intents + keySuffix); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the key after the end: %v", err)
	}
}

// What an export disables is refused at once, and nothing else is lost with it. A client that does not check gets the
// same answers from the master.
func TestLimitsOfAnExport(t *testing.T) {
	c := startCluster(t, 1, false)
	holder := c.connect(nil)
	old := create(t, holder, "old")
	write(t, old, []byte("text"), 0)
	if err := errors.Join(old.Sync(bg, false), old.Close()); err != nil {
		t.Fatal(err)
	}
	ino, root := old.Ino(), inode.Root
	c.load("* / rw,maproot=0,umask=0027,maxgoal=2,mintrashtime=1h," +
		"disable=chown:symlink:unlink:link:truncate:setxattr:read:readdir")
	cl := c.keyless(nil)
	for _, name := range []string{"a", "b"} {
		f := create(t, cl, name)
		write(t, f, []byte(name), 0)
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(cl.Rename(bg, root, "a", root, "c", 0), cl.Rename(bg, root, "b", root, "a", 0)); err != nil {
		t.Fatal(err)
	}
	set := func(m wire.SetAttr) error { _, err := cl.SetAttr(bg, ino, m); return err }
	if err := set(wire.SetAttr{Valid: wire.SetSize, Size: uint64(len("text"))}); err != nil {
		t.Errorf("the length that it has: %v", err)
	}
	errs := map[string]error{
		"chown":      set(wire.SetAttr{Valid: wire.SetUid, Uid: 7}),
		"truncate":   set(wire.SetAttr{Valid: wire.SetSize, Size: 1}),
		"goal":       set(wire.SetAttr{Valid: inode.SetGoal, Goal: 3}),
		"trash time": set(wire.SetAttr{Valid: inode.SetTrash}),
		"unlink":     cl.Remove(bg, root, "c", false), "replace": cl.Rename(bg, root, "a", root, "c", 0),
		"setxattr": cl.SetXattr(bg, ino, "user.a", nil, 0, false),
	}
	_, errs["symlink"] = cl.Make(bg, wire.Make{Parent: root, Name: "s", What: inode.Symlink, Target: "x"})
	_, errs["link"] = cl.Link(bg, ino, root, "l")
	_, errs["O_TRUNC"] = cl.OpenFile(bg, ino, syscall.O_WRONLY|syscall.O_TRUNC)
	_, errs["read"] = open(t, cl, "c").ReadAt(bg, make([]byte, 1), 0)
	if err := cl.async.drain(bg); err != nil {
		t.Fatal(err)
	}
	for what, m := range map[string]wire.Message{
		"chown": &wire.SetAttr{Ino: ino, Valid: wire.SetUid}, "truncate": &wire.SetAttr{Ino: ino, Valid: wire.SetSize},
		"goal":    &wire.SetAttr{Ino: ino, Valid: inode.SetGoal, Goal: 3},
		"unlink":  &wire.Remove{Parent: root, Name: "old"},
		"replace": &wire.Rename{Parent: root, Name: "a", NewParent: root, NewName: "old"},
		"read":    &wire.Layout{Ino: ino}, "readdir": &wire.ReadDir{Ino: root},
		"a tool's goal": &wire.Admin{What: wire.AskSet, Args: []byte(`{"ino":1,"goal":3,"most":3}`)},
		"a class":       &wire.Admin{What: wire.AskSetClass, Args: []byte(`{"ino":1,"class":"3"}`)},
	} {
		errs[what+" at the master"] = cl.ses.Do(bg, m, nil, nil)
	}
	for what, err := range errs {
		if !errors.Is(err, status.Perm) || !strings.Contains(err.Error(), "export") {
			t.Errorf("%s: %v", what, err)
		}
	}
	for name, want := range map[string]string{"old": "text", "c": "a", "a": "b"} {
		f := open(t, holder, name)
		got, mode := read(t, f, 0, 9), attr(t, holder, f.Ino()).Mode
		if !bytes.Equal(got, []byte(want)) || name != "old" && mode != 0o640 {
			t.Errorf("%s has %q and the mode %o", name, got, mode)
		}
	}
}

// The export of the removed files is none of the others.
func TestMetaExport(t *testing.T) {
	c := startCluster(t, 1, false)
	f := create(t, c.connect(nil), "f")
	write(t, f, []byte("text"), 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	c.load("* . rw")
	if _, err := Connect(bg, Config{Masters: []string{c.ClientAddr}}); !errors.Is(err, status.Access) {
		t.Errorf("a mount of the files: %v", err)
	}
	cl, root := c.keyless(func(cfg *Config) { cfg.Meta, cfg.Intents = true, "" }), inode.Root
	var found wire.EntryReply
	if err := cl.ses.Do(bg, &wire.Lookup{Parent: root, Name: "f"}, &found, nil); err != nil || len(found.Chunks) > 0 {
		t.Errorf("%+v, %v", found, err)
	}
	for _, m := range []wire.Message{
		&wire.Layout{Ino: f.Ino()}, &wire.ReadDir{Ino: root}, &wire.Remove{Parent: root, Name: "f"},
		&wire.Rename{Parent: root, Name: "f", NewParent: root, NewName: "g", Flags: wire.RenameNoReplace},
		&wire.Make{Parent: root, Name: "g", What: inode.File}, &wire.Acquire{Ino: f.Ino(), Rights: inode.R | inode.W},
		&wire.Admin{What: wire.AskPaths, Args: []byte(`{"ino":1}`)},
	} {
		if err := cl.ses.Do(bg, m, nil, nil); !errors.Is(err, status.Perm) {
			t.Errorf("%T: %v", m, err)
		}
	}
}

// Under alldirs it is the exported directory that confines a mount, not the one that it has chosen.
func TestMountedDirectoryLeavesTheExport(t *testing.T) {
	c := startCluster(t, 1, false)
	holder, dirs := c.connect(nil), []inode.Ino{inode.Root}
	for _, name := range []string{"e", "a", "b"} {
		n, err := holder.Make(bg, wire.Make{Parent: dirs[len(dirs)-1], Name: name, What: inode.Dir, Mode: 0o777})
		if err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, n.Attr.Ino)
	}
	c.load("* /e rw,alldirs,maproot=0")
	cl := c.keyless(func(cfg *Config) { cfg.Path = "/e/a/b" })
	if cl.Root() != dirs[3] || cl.Rule().Root != dirs[1] {
		t.Fatalf("root %d, and %d of the rule; the directories are %v", cl.Root(), cl.Rule().Root, dirs)
	}
	if err := holder.Rename(bg, dirs[1], "a", inode.Root, "a", 0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the directory is gone for the mount", func() bool {
		_, err := cl.GetAttr(bg, cl.Root())
		return errors.Is(err, status.Stale)
	})
}
