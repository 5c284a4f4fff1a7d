package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// alone makes a directory of which the client has W, so that changes in it are early.
func alone(t *testing.T, c *Client, name string) inode.Ino {
	t.Helper()
	d := mkdir(t, c, c.Root(), name)
	eventually(t, "there are inode numbers", func() bool {
		if _, err := c.Make(bg, wire.Make{Parent: d, Name: "first", What: inode.FIFO, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		if err := c.Remove(bg, d, "first", false); err != nil {
			t.Fatal(err)
		}
		c.async.mu.Lock()
		defer c.async.mu.Unlock()
		return len(c.async.numbers.left) > lotLeast/2 && c.met.early.Get() > 0
	})
	return d
}

// TestFirstChangeIsEarly: already the first change in a directory that was only looked at is early, unless
// another mount is interested, which then sees the change at once.
func TestFirstChangeIsEarly(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := mkdir(t, a, a.Root(), "d")
	names := []string{"removed", "renamed", "shared"}
	for _, name := range names {
		if _, err := a.Make(bg, wire.Make{Parent: d, Name: name, What: inode.FIFO, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Close(bg); err != nil {
		t.Fatal(err)
	}
	look := func(c *Client) {
		list(t, c, d)
		for _, name := range names {
			if _, err := c.Lookup(bg, d, name); err != nil {
				t.Fatal(err)
			}
		}
	}
	b, c := cl.connect(nil), cl.connect(nil)
	look(b)
	early := func(what string, want uint64, change func() error) {
		t.Helper()
		before := b.met.early.Get()
		if err := change(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if n := b.met.early.Get() - before; n != want {
			t.Errorf("%s: %d early changes, want %d", what, n, want)
		}
	}
	early("remove", 1, func() error { return b.Remove(bg, d, "removed", false) })
	early("rename", 1, func() error { return b.Rename(bg, d, "renamed", d, "removed", 0) })
	names = []string{"removed", "shared"}
	look(c)
	look(b)
	early("remove what another mount knows", 0, func() error { return b.Remove(bg, d, "shared", false) })
	if _, err := c.Lookup(bg, d, "shared"); !errors.Is(err, status.NotFound) {
		t.Errorf("the other mount: %v", err)
	}
}

// crash ends a client as kill -9 would: nothing is said to anybody, nothing is
// written, and the intent log stays as it is.
func crash(c *Client) {
	c.closing.Store(true)
	c.stop()
	c.async.close(false)
}

// changes does one of everything in directory d and returns what is there then.
func changes(t *testing.T, c *Client, d inode.Ino) []string {
	t.Helper()
	sub := mkdir(t, c, d, "sub")
	deep := mkdir(t, c, sub, "deep")
	for i := range 20 {
		if _, f, err := c.Create(bg, wire.Make{Parent: deep, Name: fmt.Sprint("f", i), Mode: 0o644, Uid: 5}, syscall.O_RDWR); err != nil {
			t.Fatal(err)
		} else {
			f.Close()
		}
	}
	for i := range 10 {
		if err := c.Rename(bg, deep, fmt.Sprint("f", i), sub, fmt.Sprint("g", i), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Rename(bg, sub, "g0", sub, "g1", 0); err != nil { // takes g1's name
		t.Fatal(err)
	}
	for i := 10; i < 20; i++ {
		if err := c.Remove(bg, deep, fmt.Sprint("f", i), false); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Remove(bg, sub, "deep", true); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Make(bg, wire.Make{Parent: sub, Name: "link", What: inode.Symlink, Target: "g2"}); err != nil {
		t.Fatal(err)
	}
	n, err := c.Lookup(bg, sub, "g2")
	if err != nil {
		t.Fatal(err)
	}
	set := wire.SetAttr{Valid: wire.SetMode | wire.SetUid | wire.SetMtime, Mode: 0o600, Uid: 7, Mtime: 12345}
	if _, err := c.SetAttr(bg, n.Attr.Ino, set); err != nil {
		t.Fatal(err)
	}
	if _, err := c.SetAttr(bg, sub, wire.SetAttr{Valid: wire.SetMode, Mode: 0o710}); err != nil {
		t.Fatal(err)
	}
	copies(t, c, d)
	return []string{"g1", "g2", "g3", "g4", "g5", "g6", "g7", "g8", "g9", "link"}
}

// list42 is an access list in which user 42 has perm and the mask is mask.
func list42(perm, mask uint16) []byte {
	return inode.ACL{
		{Tag: inode.ACLUserObj, Perm: 7, ID: inode.ACLNoID}, {Tag: inode.ACLUser, Perm: perm, ID: 42},
		{Tag: inode.ACLGroupObj, Perm: 5, ID: inode.ACLNoID}, {Tag: inode.ACLMask, Perm: mask, ID: inode.ACLNoID},
		{Tag: inode.ACLOther, ID: inode.ACLNoID},
	}.Encode()
}

// copies does what programs do that copy trees with all their attributes.
func copies(t *testing.T, c *Client, d inode.Ino) {
	t.Helper()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	xattr := func(ino inode.Ino, name string, value []byte) {
		t.Helper()
		ok(c.SetXattr(bg, ino, name, value, 0, false))
	}
	set := func(ino inode.Ino, set wire.SetAttr) { t.Helper(); _, err := c.SetAttr(bg, ino, set); ok(err) }
	dir := mkdir(t, c, d, "copies")
	xattr(dir, inode.XattrDefault, list42(7, 5))
	xattr(dir, "user.dir", []byte("d"))
	sub := mkdir(t, c, dir, "sub")
	ok(c.RemoveXattr(bg, sub, inode.XattrDefault))
	n, f, err := c.Create(bg, wire.Make{Parent: dir, Name: "file", Mode: 0o666, Umask: 0o77}, syscall.O_WRONLY)
	ok(err)
	file := n.Attr.Ino
	xattr(file, "user.gone", nil)
	set(file, wire.SetAttr{Valid: wire.SetUid | wire.SetGid, Uid: 5, Gid: 6})
	xattr(file, inode.XattrCaps, []byte("caps"))
	xattr(file, inode.XattrAccess, list42(6, 7))
	set(file, wire.SetAttr{Valid: wire.SetMode, Mode: 0o2740})
	xattr(file, "user.kept", []byte("value"))
	ok(c.RemoveXattr(bg, file, "user.gone"))
	_, err = c.Link(bg, file, sub, "hard")
	ok(err)
	set(file, wire.SetAttr{Valid: wire.SetMtime | wire.SetAtime, Mtime: 12345, Atime: 54321})
	ok(f.Close())
	n, err = c.Make(bg, wire.Make{Parent: dir, Name: "link", What: inode.Symlink, Target: "file"})
	ok(err)
	set(n.Attr.Ino, wire.SetAttr{Valid: wire.SetUid | wire.SetMtime, Uid: 9, Mtime: 777})
	n, err = c.Make(bg, wire.Make{Parent: sub, Name: "empty", What: inode.File, Mode: 0o644})
	ok(err)
	xattr(n.Attr.Ino, "trusted.t", []byte{0})
	xattr(n.Attr.Ino, inode.XattrAccess, inode.ACL{
		{Tag: inode.ACLUserObj, Perm: 4}, {Tag: inode.ACLGroupObj, Perm: 4}, {Tag: inode.ACLOther},
	}.Encode())
	set(sub, wire.SetAttr{Valid: wire.SetMtime, Mtime: 999})
}

// tree describes all that is below a directory.
func tree(t *testing.T, c *Client, d inode.Ino, path string, to map[string]string) map[string]string {
	t.Helper()
	for _, name := range list(t, c, d) {
		n, err := c.Lookup(bg, d, name)
		if err != nil {
			t.Fatal(err)
		}
		a := n.Attr
		a.Ino, a.Gen, a.Atime, a.Btime, a.Blocks = 0, 0, 0, 0, 0
		about := fmt.Sprintf("%+v", a)
		names, err := c.ListXattr(bg, n.Attr.Ino)
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
			if name == "" {
				continue
			}
			value, err := c.GetXattr(bg, n.Attr.Ino, name)
			if err != nil {
				t.Fatalf("%s/%s: %s: %v", path, name, name, err)
			}
			about += fmt.Sprintf(" %s=%x", name, value)
		}
		to[path+"/"+name] = about
		if a.Kind == inode.Dir {
			tree(t, c, n.Attr.Ino, path+"/"+name, to)
		}
	}
	return to
}

// wantCopies looks whether a client sees what copies has left.
func wantCopies(t *testing.T, c *Client, d inode.Ino) {
	t.Helper()
	got := tree(t, c, d, "", map[string]string{})
	for path, want := range map[string][]string{
		"/copies":           {"Mode:493 ", "user.dir=64", inode.XattrDefault + fmt.Sprintf("=%x", list42(7, 5))},
		"/copies/sub":       {"Mode:488 ", "Mtime:999 ", inode.XattrAccess + "="},
		"/copies/file":      {"Mode:1504 ", "Nlink:2 ", "Uid:5 ", "Gid:6 ", "Mtime:12345 ", "user.kept=76616c7565", "security.capability=63617073", inode.XattrAccess + fmt.Sprintf("=%x", list42(6, 4))},
		"/copies/sub/hard":  {"Nlink:2 ", "user.kept=76616c7565"},
		"/copies/link":      {"Uid:9 ", "Mtime:777 "},
		"/copies/sub/empty": {"Mode:288 ", "trusted.t=00"},
	} {
		for _, part := range want {
			if !strings.Contains(got[path], part) {
				t.Errorf("%s is %s: %s is missing", path, got[path], part)
			}
		}
	}
	if strings.Contains(got["/copies/file"], "user.gone") || strings.Contains(got["/copies/sub"], inode.XattrDefault) {
		t.Errorf("removed attributes are there: %s, %s", got["/copies/file"], got["/copies/sub"])
	}
}

// wantChanges looks whether another client sees just what changes has left.
func wantChanges(t *testing.T, c *Client, d inode.Ino, names []string) {
	t.Helper()
	sub, err := c.Lookup(bg, d, "sub")
	if err != nil {
		t.Fatal(err)
	}
	if sub.Attr.Mode != 0o710 || sub.Attr.Nlink != 2 || sub.Attr.Size != uint64(len(names)) {
		t.Errorf("sub is %+v", sub.Attr)
	}
	if got := list(t, c, sub.Attr.Ino); !slices.Equal(got, names) {
		t.Errorf("there are %q, not %q", got, names)
	}
	g, err := c.Lookup(bg, sub.Attr.Ino, "g2")
	if err != nil || g.Attr.Mode != 0o600 || g.Attr.Uid != 7 || g.Attr.Mtime != 12345 {
		t.Errorf("g2 is %+v (%v)", g.Attr, err)
	}
	wantCopies(t, c, d)
}

func TestEarlyChangesAreSeen(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	for i := range 5 {
		d := alone(t, a, fmt.Sprint("d", i))
		names := changes(t, a, d)
		before := tree(t, a, d, "", map[string]string{})
		wantChanges(t, b, d, names)
		wantChanges(t, a, d, names)
		for path, there := range tree(t, b, d, "", map[string]string{}) {
			if here := before[path]; here != there {
				t.Errorf("%s was\n%s and is\n%s", path, here, there)
			}
		}
	}
	if n := a.met.spoilt.Get(); n != 0 {
		t.Errorf("%d early changes were refused", n)
	}
}

// TestMasterIsAway: what is known here goes on without a master, and is told
// when there is one again.
func TestMasterIsAway(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := alone(t, a, "d")
	dir, err := a.OpenDir(bg, d)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	cl.StopMaster()
	names := changes(t, a, d)
	synced := make(chan error, 1)
	go func() { synced <- dir.Sync(bg) }()
	select {
	case err := <-synced:
		t.Fatalf("fsync of the directory without a master: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	cl.StartMaster()
	if err := <-synced; err != nil {
		t.Fatal(err)
	}
	wantChanges(t, cl.connect(nil), d, names)
}

// Samba tests for locks before each write.
func TestLockTestOfNewFileNeedsNoMaster(t *testing.T) {
	cl := startLongLeased(t, 1)
	a := cl.connect(nil)
	d := alone(t, a, "d")
	cl.StopMaster()
	f, err := createIn(a, d, "new")
	noError(t, err)
	defer f.Close()
	ctx, cancel := contextFor(time.Minute)
	defer cancel()
	test := wire.Lock{Ino: f.n.ino, Owner: 1, Type: wire.LockWrite, End: 9, Test: true}
	if got, err := f.Lock(ctx, test); err != nil || got.Type != wire.LockFree {
		t.Errorf("without a master: %+v, %v", got, err)
	}
	cl.StartMaster()
	noError(t, a.settle(bg, f.n))
	_, err = cl.connect(nil).Lock(bg, wire.Lock{Ino: f.n.ino, Type: wire.LockWrite, End: 9})
	noError(t, err)
	if got, err := f.Lock(ctx, test); err != nil || got.Type != wire.LockWrite {
		t.Errorf("after another mount has locked: %+v, %v", got, err)
	}
}

// TestKilledMount: the next process at the mount point finishes what a killed
// one has answered, whether the master had it or not.
func TestKilledMount(t *testing.T) {
	cl := startCluster(t, 1, false)
	path := filepath.Join(t.TempDir(), "intents")
	own := func(cfg *Config) { cfg.Intents = path }
	other := cl.connect(nil)
	for i := range 4 {
		a := cl.connect(own)
		d := alone(t, a, fmt.Sprint("d", i))
		away := i%2 == 1
		if away {
			cl.StopMaster()
		}
		names := changes(t, a, d)
		crash(a)
		if away {
			cl.StartMaster()
		}
		b := cl.connect(own)
		wantChanges(t, b, d, names)
		wantChanges(t, other, d, names)
		if err := b.Close(bg); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTwiceMounted: a mount beside an old one has an intent log of its own, and the next one finishes both.
func TestTwiceMounted(t *testing.T) {
	cl := startCluster(t, 1, false)
	path := filepath.Join(t.TempDir(), "intents")
	own := func(cfg *Config) { cfg.Intents = path }
	a, b := cl.connect(own), cl.connect(own)
	if !a.async.wanted() || !b.async.wanted() {
		t.Fatal("one has no intent log")
	}
	dirA, dirB := alone(t, a, "a"), alone(t, b, "b")
	cl.StopMaster()
	namesA, namesB := changes(t, a, dirA), changes(t, b, dirB)
	crash(a)
	crash(b)
	cl.StartMaster()
	next := cl.connect(own)
	wantChanges(t, next, dirA, namesA)
	wantChanges(t, next, dirB, namesB)
	if third := cl.connect(own); third.async.file.copy.Path != path+".1" {
		t.Errorf("%s is made although a finished log is free", third.async.file.copy.Path)
	}
}

// TestEarlyRace: two mounts change names in the same few directories; in the end
// both see the same, and nothing was refused.
func TestEarlyRace(t *testing.T) { seeds.Run(t, testEarlyRace) }

func testEarlyRace(t *testing.T, seed uint64) {
	cl := startCluster(t, 1, false)
	clients := []*Client{cl.connect(nil), cl.connect(nil)}
	var dirs []inode.Ino
	for i := range 3 {
		dirs = append(dirs, alone(t, clients[i%2], fmt.Sprint("d", i)))
	}
	done := make(chan error)
	for i, c := range clients {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		go func() { done <- scuffle(c, r, dirs, 400) }()
	}
	for range clients {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	for _, d := range dirs {
		x, y := list(t, clients[0], d), list(t, clients[1], d)
		if !slices.Equal(x, y) {
			t.Errorf("one sees %q, the other %q", x, y)
		}
		for _, name := range x {
			p, err := clients[0].Lookup(bg, d, name)
			q, err2 := clients[1].Lookup(bg, d, name)
			if err != nil || err2 != nil || p.Attr.Ino != q.Attr.Ino || p.Attr.Mtime != q.Attr.Mtime || p.Attr.Nlink != q.Attr.Nlink {
				t.Errorf("%s is %+v here, %+v there (%v, %v)", name, p.Attr, q.Attr, err, err2)
			}
		}
	}
	for _, c := range clients {
		if n := c.met.spoilt.Get(); n != 0 {
			t.Errorf("%d early changes were refused", n)
		}
	}
}

// scuffle changes names at random. Only errors that another mount explains are
// allowed.
func scuffle(c *Client, r *rand.Rand, dirs []inode.Ino, n int) error {
	d, name := dirs[0], ""
	for i := range n {
		if r.IntN(8) == 0 || i == 0 {
			d = dirs[r.IntN(len(dirs))]
		}
		name = fmt.Sprint("n", r.IntN(6))
		var err error
		switch r.IntN(5) {
		case 0:
			var f *File
			if _, f, err = c.Create(bg, wire.Make{Parent: d, Name: name, Mode: 0o644}, syscall.O_RDWR|syscall.O_EXCL); err == nil {
				f.Close()
			}
		case 1:
			_, err = c.Make(bg, wire.Make{Parent: d, Name: name, What: inode.Dir, Mode: 0o755})
		case 2:
			err = c.Remove(bg, d, name, r.IntN(2) == 0)
		case 3:
			err = c.Rename(bg, d, name, dirs[r.IntN(len(dirs))], fmt.Sprint("n", r.IntN(6)), uint32(r.IntN(2)))
		case 4:
			_, err = c.Lookup(bg, d, name)
		}
		switch status.CodeOf(err) {
		case status.OK, status.Exists, status.NotFound, status.IsDir, status.NotDir, status.NotEmpty:
		default:
			return fmt.Errorf("step %d: %w", i, err)
		}
	}
	return nil
}

// TestEarlySessionLost: when the master has ended the session, what it does not
// know is gone; fsync of the directory says so, and everything else goes on.
func TestEarlySessionLost(t *testing.T) {
	cl := startCluster(t, 1, false)
	p := startProxy(t, cl.ClientAddr)
	a := cl.connect(func(c *Config) { c.Masters = []string{p.ln.Addr().String()} })
	d := alone(t, a, "d")
	dir, err := a.OpenDir(bg, d)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	p.part(true)
	changes(t, a, d)
	cfg := a.sessionConfig()
	cfg.Masters = []string{cl.ClientAddr}
	if err := session.Finish(bg, cfg, session.Left{Cluster: a.Cluster(), Session: a.ses.ID()}, nil); err != nil {
		t.Fatal(err)
	}
	p.heal()
	if err := dir.Sync(bg); err == nil {
		t.Error("fsync does not tell that changes were lost")
	}
	if got := list(t, a, d); len(got) != 0 {
		t.Errorf("there is %q", got)
	}
	wantChanges(t, cl.connect(nil), d, changes(t, a, d))
}

// TestEarlyForeignNumbers: a master that was made of a backup does not know the
// numbers that a mount got later. What was made with one is lost; what comes after
// it is not.
func TestEarlyForeignNumbers(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := alone(t, a, "d")
	a.async.mu.Lock()
	for i := range a.async.numbers.left {
		a.async.numbers.left[i] += 1 << 50
	}
	a.async.mu.Unlock()
	made := func(name string) {
		t.Helper()
		if _, err := a.Make(bg, wire.Make{Parent: d, Name: name, What: inode.FIFO, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
	}
	made("lost")
	eventually(t, "the master refuses it", func() bool { return a.met.spoilt.Get() > 0 })
	var want []string
	before := a.met.early.Get()
	eventually(t, "changes go early again", func() bool {
		want = append(want, fmt.Sprintf("kept%05d", len(want)))
		made(want[len(want)-1])
		list(t, a, d) // who knows all names of a directory may change them early
		return a.met.early.Get() > before+3
	})
	if err := a.async.drain(bg); err != nil {
		t.Fatal(err)
	}
	if got := list(t, cl.connect(nil), d); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		t.Errorf("there is %q", got)
	}
}

// TestOtherNameShowsChange: what a change of one name does to a file is seen at once under another one, by a
// mount that never looks at the directory.
func TestOtherNameShowsChange(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	d := alone(t, a, "d")
	for name, change := range map[string]func() error{
		"removed":  func() error { return a.Remove(bg, d, "removed", false) },
		"moved":    func() error { return a.Rename(bg, d, "moved", d, "away", 0) },
		"replaced": func() error { return a.Rename(bg, d, "new replaced", d, "replaced", 0) },
	} {
		f := create(t, a, name)
		_, err := a.Link(bg, f.Ino(), d, name)
		if err == nil {
			_, err = a.Make(bg, wire.Make{Parent: d, Name: "new " + name, What: inode.FIFO})
		}
		if err = errors.Join(err, f.Close(), a.async.drain(bg)); err != nil {
			t.Fatal(err)
		}
		before := attr(t, b, f.Ino())
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if got, want := attr(t, b, f.Ino()), attr(t, a, f.Ino()); got != want || got.Ctime == before.Ctime {
			t.Errorf("%s: the other mount sees %d links of %d, want %d of %d", name, got.Nlink, got.Ctime, want.Nlink, want.Ctime)
		}
	}
}

// TestLinkInPlaceIsEarly: a new file gets its final name beside the first one, which is removed, without the master.
func TestLinkInPlaceIsEarly(t *testing.T) {
	cl := startCluster(t, 1, false)
	a := cl.connect(nil)
	d := alone(t, a, "d")
	f, err := createIn(a, d, "first name")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = a.Link(bg, f.Ino(), d, "final")
	if err = errors.Join(err, a.async.drain(bg)); err != nil {
		t.Fatal(err)
	}
	before := a.met.early.Get()
	if err := a.Remove(bg, d, "first name", false); err != nil || a.met.early.Get() == before {
		t.Errorf("the removal has waited for the master: %v", err)
	}
	if n, err := cl.connect(nil).Lookup(bg, d, "final"); err != nil || n.Attr.Nlink != 1 {
		t.Errorf("%d names, %v", n.Attr.Nlink, err)
	}
}

// TestLinkKeepsFile: who has been told that a file has another name can rely on it when another mount
// removes the old one at once.
func TestLinkKeepsFile(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	for i, maker := range []*Client{a, b, a, b} {
		d, name := alone(t, a, fmt.Sprint("d", i)), fmt.Sprint("f", i)
		f := create(t, maker, name)
		write(t, f, []byte("text"), 0)
		if err := errors.Join(f.Sync(bg, false), f.Close()); err != nil {
			t.Fatal(err)
		}
		n, err := a.Lookup(bg, a.Root(), name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Link(bg, n.Attr.Ino, d, "link"); err != nil {
			t.Fatal(err)
		}
		if err := b.Remove(bg, b.Root(), name, false); err != nil {
			t.Fatal(err)
		}
		if n, err := b.Lookup(bg, d, "link"); err != nil || n.Attr.Nlink != 1 {
			t.Errorf("file %d: %d names, %v", i, n.Attr.Nlink, err)
		}
	}
}

// TestXattrAskedBefore: an answer that was on its way when an attribute was set here is not taken for the present one.
func TestXattrAskedBefore(t *testing.T) {
	cl := startCluster(t, 1, false)
	c := cl.connect(nil)
	alone(t, c, "d")
	f := create(t, c, "f")
	defer f.Close()
	if err := c.SetXattr(bg, f.Ino(), "user.a", []byte("old"), 0, false); err != nil {
		t.Fatal(err)
	}
	n := c.table.get(f.Ino())
	defer n.unpin()
	if err := n.tell(bg); err != nil {
		t.Fatal(err)
	}
	n.mu.Lock()
	delete(n.xattrs.values, "user.a") // only so many are kept
	n.mu.Unlock()
	cl.StopMaster()
	before, asked := c.ses.Waiting(), make(chan error, 1)
	go func() { _, err := c.GetXattr(bg, f.Ino(), "user.a"); asked <- err }()
	eventually(t, "the question is asked", func() bool { return c.ses.Waiting() > before })
	if err := c.SetXattr(bg, f.Ino(), "user.a", []byte("new"), 0, false); err != nil {
		t.Fatal(err)
	}
	cl.StartMaster()
	if err := <-asked; err != nil {
		t.Fatal(err)
	}
	if value, err := c.GetXattr(bg, f.Ino(), "user.a"); err != nil || string(value) != "new" {
		t.Errorf("%q, %v", value, err)
	}
}

// TestDrainIsLast: the times that the master learns behind a change that it has stamped itself count, too:
// an unmount would lose them.
func TestDrainIsLast(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	alone(t, c, "d")
	f := create(t, c, "f")
	defer f.Close()
	if err := c.async.drain(bg); err != nil {
		t.Fatal(err)
	}
	if err := c.SetXattr(bg, f.Ino(), "user.a", nil, 0, false); err != nil {
		t.Fatal(err)
	}
	n := c.table.get(f.Ino())
	defer n.unpin()
	n.mu.Lock() // the answer cannot be taken
	ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
	defer cancel()
	err := c.async.drain(ctx)
	n.mu.Unlock()
	if err == nil {
		t.Error("a change is left")
	}
}
