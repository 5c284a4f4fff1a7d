package client

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// mountsForAnOutage starts a cluster with short session leases. Mount a keeps its writes, and reaches the master by p.
func mountsForAnOutage(t *testing.T) (a, b *Client, p *proxy) { return mountsWithSessionKeep(t, 0) }

func mountsWithSessionKeep(t *testing.T, keep time.Duration) (a, b *Client, p *proxy) {
	cl := startCluster(t, 1, false)
	cl.StopMaster()
	cl.Options.SessionLease, cl.Options.SessionKeep = time.Second, keep
	cl.StartMaster()
	p = startProxy(t, cl.ClientAddr)
	a = cl.connect(func(c *Config) { c.Masters, c.MaxDirty = []string{p.ln.Addr().String()}, time.Hour })
	return a, cl.connect(nil), p
}

// A mount is cut off for so long that another one gets a lock of its. It loses that lock and its writes to files that
// the other has changed or locked, and nothing else.
func TestLongOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for six leases; not with -short")
	}
	a, b, p := mountsForAnOutage(t)
	files := map[string]*File{}
	for _, name := range []string{"untouched", "unlinked", "read", "grown", "changed", "waited for", "locked"} {
		f := create(t, a, name)
		defer f.Close()
		write(t, f, []byte("old"), 0)
		noError(t, f.Sync(bg, false), lockAs(f, wire.LockWrite))
		files[name] = f
	}
	noError(t, a.Remove(bg, a.Root(), "unlinked", false), a.async.drain(bg))
	for _, f := range files {
		write(t, f, []byte(" new"), 3)
	}
	n := files["grown"].n // its new bytes are durable, and not committed
	n.mu.Lock()
	err := n.proto.FlushDurable(bg)
	n.mu.Unlock()
	noError(t, err)
	p.part(true)

	theirs := func(name string) *File {
		f := open(t, b, name)
		t.Cleanup(func() { _ = f.Close() })
		return f
	}
	_, err = theirs("waited for").Lock(bg, wire.Lock{Owner: 1, Flock: true, Type: wire.LockWrite, Wait: true})
	noError(t, err)
	_, err = b.Lock(bg, wire.Lock{Ino: files["locked"].Ino(), Owner: 1, Flock: true, Type: wire.LockWrite})
	read(t, theirs("read"), 0, 10)
	read(t, theirs("grown"), 0, 10)
	changed := theirs("changed")
	write(t, changed, []byte(" two"), 3)
	noError(t, err, changed.Sync(bg, false))
	p.heal()

	for name, want := range map[string]string{
		"untouched": "old new", "unlinked": "old new", "read": "old new", "grown": "old new",
		"changed": "old two", "waited for": "old", "locked": "old",
	} {
		f := files[name]
		if err := f.Sync(bg, false); (err == nil) != (want == "old new") {
			t.Errorf("sync of %s: %v", name, err)
		}
		if name != "unlinked" {
			f = theirs(name)
		}
		if got := read(t, f, 0, 10); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	if err := lockAs(theirs("untouched"), wire.LockRead); !errors.Is(err, status.NotWaited) {
		t.Errorf("a lock that no mount has asked for is not held: %v", err)
	}
}

// A mode that waits for a Commit does not undo the chmod of another mount, and the bytes are written all the same.
func TestOldModeAfterAnOutage(t *testing.T) {
	t.Run("the session is kept", func(t *testing.T) { oldModeAfterAnOutage(t, 0) })
	t.Run("the session ends", func(t *testing.T) { oldModeAfterAnOutage(t, 6*time.Second) })
}

func oldModeAfterAnOutage(t *testing.T, keep time.Duration) {
	a, b, p := mountsWithSessionKeep(t, keep)
	chmod := func(c *Client, f *File, mode uint32) {
		_, err := c.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: mode})
		noError(t, err)
	}
	changed, queried, seen := create(t, a, "changed"), create(t, a, "queried"), create(t, a, "seen")
	files := []*File{changed, queried, seen}
	for _, f := range files {
		defer f.Close()
		write(t, f, []byte("old"), 0)
		noError(t, f.Sync(bg, false), a.async.drain(bg))
	}
	for _, f := range files {
		write(t, f, []byte(" new"), 3)
		chmod(a, f, 0o666)
	}
	p.part(true)
	chmod(b, changed, 0o600)
	chmod(b, queried, 0o600)
	answered := make(chan error, 1)
	go func() { // a request that waits for the reconnection is sent before W is asked for again
		_, err := a.GetAttr(bg, queried.Ino())
		answered <- err
	}()
	if keep == 0 {
		theirs := open(t, b, "seen")
		read(t, theirs, 0, 10)
		noError(t, theirs.Close())
	} else {
		awaitOnlySession(t, b)
	}
	p.heal()
	noError(t, <-answered)

	for name, want := range map[string]struct {
		f    *File
		mode uint32
	}{"changed": {changed, 0o600}, "queried": {queried, 0o600}, "seen": {seen, 0o666}} {
		if err := want.f.Sync(bg, false); (err == nil) != (want.f == seen) {
			t.Errorf("sync of %s: %v", name, err)
		}
		for _, c := range []*Client{a, b} {
			f := open(t, c, name)
			got, err := c.GetAttr(bg, f.Ino())
			if data := read(t, f, 0, 10); err != nil || got.Attr.Mode != want.mode || string(data) != "old new" {
				t.Errorf("%s has %q and mode %o, want %o: %v", name, data, got.Attr.Mode, want.mode, err)
			}
			noError(t, f.Close())
		}
	}
}

// awaitOnlySession waits until the master has ended all sessions but that of c.
func awaitOnlySession(t *testing.T, c *Client) {
	tool, err := admin.Dial(bg, c.cfg.Masters, testKey)
	noError(t, err)
	defer tool.Close()
	eventually(t, "the session is over", func() bool {
		s, err := tool.Status(bg)
		return err == nil && len(s.Mounts) == 1
	})
}

// An old write does not undo that of another mount which has put the mtime back. A read or a chmod costs it nothing.
func TestOldWriteAfterAnOutage(t *testing.T) {
	t.Run("the session is kept", func(t *testing.T) { oldWriteAfterAnOutage(t, 0) })
	t.Run("the session ends", func(t *testing.T) { oldWriteAfterAnOutage(t, 3*time.Second) })
}

func oldWriteAfterAnOutage(t *testing.T, keep time.Duration) {
	a, b, p := mountsWithSessionKeep(t, keep)
	const mtime = 1e18
	backdate := func(c *Client, f *File) {
		_, err := c.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetMtime, Mtime: mtime})
		noError(t, err, f.Sync(bg, false), c.async.drain(bg))
	}
	for _, name := range []string{"changed", "seen"} {
		f := create(t, b, name)
		write(t, f, []byte("old"), 0)
		backdate(b, f)
		noError(t, f.Close())
	}
	changed, seen := open(t, a, "changed"), open(t, a, "seen")
	for _, f := range []*File{changed, seen} {
		defer f.Close()
		write(t, f, []byte("one"), 0)
	}
	if p.part(true); keep != 0 {
		awaitOnlySession(t, b)
	}
	theirs, reader := open(t, b, "changed"), open(t, b, "seen")
	defer theirs.Close()
	defer reader.Close()
	write(t, theirs, []byte("two"), 0)
	backdate(b, theirs)
	read(t, reader, 0, 10)
	_, err := b.SetAttr(bg, reader.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	noError(t, err, b.async.drain(bg))
	p.heal()

	if lost, kept := changed.Sync(bg, false), seen.Sync(bg, false); lost == nil || kept != nil {
		t.Errorf("the syncs give %v and %v", lost, kept)
	}
	for f, want := range map[*File]string{changed: "two", theirs: "two", seen: "one", reader: "one"} {
		if got := read(t, f, 0, 10); string(got) != want {
			t.Errorf("inode %d has %q, want %q", f.Ino(), got, want)
		}
	}
}

// What a mount has written after its return is no other mount's change when it is cut off again.
func TestSecondOutageAfterASessionHasEnded(t *testing.T) {
	a, b, p := mountsWithSessionKeep(t, 3*time.Second)
	f := create(t, a, "f")
	defer f.Close()
	write(t, f, []byte("old"), 0)
	noError(t, f.Sync(bg, false), a.async.drain(bg))
	theirs := open(t, b, "f")
	defer theirs.Close()
	read(t, theirs, 0, 10) // ends the lease. After a recovery the next one would begin with a trim, which is a change
	write(t, f, []byte("new"), 0)
	p.part(true)
	awaitOnlySession(t, b)
	p.heal()
	_, err := a.Lookup(bg, a.Root(), "f") // waits for the new session
	noError(t, err)
	f.n.mu.Lock()
	err = f.n.proto.Flush(bg)
	uncommitted := f.n.data.Undelivered()
	f.n.mu.Unlock()
	if noError(t, err); !uncommitted {
		t.Fatal("the write is committed before the second outage")
	}

	p.part(true)
	read(t, theirs, 0, 10)
	p.heal()
	noError(t, f.Sync(bg, false))
	if data := read(t, theirs, 0, 10); string(data) != "new" {
		t.Errorf("the file has %q", data)
	}
}

// The mount has queued "mv tmp x; mkdir tmp; mv tmp y". The first is refused, so the last must not move the old tmp.
func TestOldRenamesAfterAnOutage(t *testing.T) {
	a, b, p := mountsForAnOutage(t)
	dir := mkdir(t, a, a.Root(), "dir")
	old := mkdir(t, a, dir, "tmp")
	noError(t, a.async.drain(bg))
	p.part(true)
	noError(t, a.Rename(bg, dir, "tmp", dir, "x", 0))
	mkdir(t, a, dir, "tmp")
	noError(t, a.Rename(bg, dir, "tmp", dir, "y", 0))
	mkdir(t, b, dir, "x")
	p.heal()

	_ = a.async.drain(bg) // it may report the refusals
	if tmp, err := b.Lookup(bg, dir, "tmp"); err != nil || tmp.Attr.Ino != old {
		t.Errorf("tmp is inode %d, and was %d: %v", tmp.Attr.Ino, old, err)
	}
}

// Mounts go on when their root comes back from the trash, though not with another directory of its name.
func TestRootIsRestored(t *testing.T) {
	cl := startCluster(t, 1, false)
	holder := cl.connect(func(c *Config) { c.Host, c.Intents = "operator", "" })
	_, err := holder.SetAttr(bg, inode.Root, wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	noError(t, err)
	credential := cl.credentialFor("t")
	top, err := holder.Lookup(bg, inode.Root, "t")
	noError(t, err)
	sub := mkdir(t, holder, top.Attr.Ino, "sub")
	cl.load("* /t rw,maproot=0")
	at := func(path string) func(*Config) { return func(c *Config) { c.Path = path } }
	mounts := map[string]*Client{
		"key": cl.connect(at("/t")), "exports": cl.keyless(at("/t")),
		"credential": cl.confined(credential, nil), "below a credential": cl.confined(credential, at("/t/sub")),
	}
	tenant := mounts["credential"]
	noError(t, create(t, tenant, "earlier").Close(), tenant.Remove(bg, tenant.Root(), "earlier", false))
	noError(t, holder.Remove(bg, top.Attr.Ino, "sub", true), holder.Remove(bg, inode.Root, "t", true))
	mkdir(t, holder, inode.Root, "t")
	cl.StopMaster()
	cl.StartMaster()
	for name, m := range mounts {
		if _, err := m.Make(bg, wire.Make{Parent: m.Root(), Name: "x", What: inode.Dir}); !gone(err) {
			t.Errorf("%s, while its root is removed: %v", name, err)
		}
	}

	noError(t, holder.Rename(bg, inode.Root, "t", inode.Root, "other", 0))
	trash, err := holder.Lookup(bg, inode.Root, inode.TrashName)
	noError(t, err)
	removed, err := holder.Lookup(bg, trash.Attr.Ino, "t")
	noError(t, err)
	args := fmt.Appendf(nil, `{"ino":1,"inos":[%d]}`, removed.Attr.Ino)
	_, err = holder.Ask(bg, inode.Root, wire.AskTrashRestore, args)
	noError(t, err)
	for name, m := range mounts {
		eventually(t, name+" has a new root", func() bool { return m.Root() != top.Attr.Ino && m.Root() != sub })
		f, data := create(t, m, name), pattern(100, 1)
		write(t, f, data, 0)
		noError(t, f.Sync(bg, false), f.Close())
		g, err := holder.OpenFile(bg, f.Ino(), 0)
		if noError(t, err); !bytes.Equal(read(t, g, 0, 200), data) {
			t.Errorf("%s: what it has written is not there", name)
		}
		_ = g.Close()
	}
	trash, err = tenant.Lookup(bg, tenant.Root(), inode.TrashName)
	noError(t, err)
	if _, err := tenant.Lookup(bg, trash.Attr.Ino, "earlier"); err != nil {
		t.Errorf("what the tenant had removed before is not in its trash: %v", err)
	}
}
