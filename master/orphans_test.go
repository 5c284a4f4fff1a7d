package master

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestOrphanLivesUntilTheLastRelease(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	f := a.mkfile(inode.Root, "f")
	b.getattr(f.Ino)
	b.set(func() { b.open[f.Ino] = true }) // says so when it is asked for R
	var rm wire.RemoveReply
	a.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: f.Ino, Open: true}, &rm)
	if !rm.Orphan || rm.Attr.Nlink != 0 {
		t.Fatalf("remove: %+v", rm)
	}
	if e := b.lookup(inode.Root, "f"); e.Found {
		t.Fatal("the name is still there")
	}
	a.must(&wire.Release{Rights: []wire.Held{{Ino: f.Ino, Open: true}}}, nil)
	if r := b.getattr(f.Ino); r.Attr.Nlink != 0 {
		t.Fatalf("orphan: %+v", r.Attr)
	}
	b.must(&wire.Release{Rights: []wire.Held{{Ino: f.Ino, Open: true}}}, nil)
	b.fails(&wire.GetAttr{Ino: f.Ino}, status.Stale)
}

func TestRemoveOfAnUnknownInodeCountsAsOpen(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := newMount(t, m).keepAlive()
	f := a.mkfile(inode.Root, "f")
	g := a.mkfile(inode.Root, "g")
	var rm wire.RemoveReply
	a.must(&wire.Remove{Parent: inode.Root, Name: "f"}, &rm)
	if !rm.Orphan {
		t.Fatal("a file that the mount did not know of is gone although it may be open")
	}
	var rn wire.RenameReply
	h := a.mkfile(inode.Root, "h")
	a.must(&wire.Rename{Parent: inode.Root, Name: "h", NewParent: inode.Root, NewName: "g", Ino: g.Ino, Open: true}, &rn)
	if !rn.Orphan || rn.Gone.Ino != g.Ino || rn.Moved.Ino != h.Ino {
		t.Fatalf("rename: %+v", rn)
	}
	a.must(&wire.SessionClose{}, nil)
	b := newMount(t, m).keepAlive()
	b.fails(&wire.GetAttr{Ino: f.Ino}, status.Stale)
	b.fails(&wire.GetAttr{Ino: g.Ino}, status.Stale)
}

// A mount that still delivers its writes to an orphan hears that it is gone, and does not wait for chunkservers.
func TestLeaseOnAFreedOrphan(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m)
	f := b.mkfile(inode.Root, "f")
	b.set(func() { b.open[f.Ino] = true })
	b.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: f.Ino, Open: true}, nil)
	a.must(&wire.Acquire{Ino: f.Ino, Rights: inode.W}, nil)
	b.must(&wire.SessionClose{}, nil)
	a.fails(&wire.Lease{Ino: f.Ino, Count: 1}, status.Stale)
}

func TestTmpfile(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := newMount(t, m).keepAlive()
	a.fails(&wire.Make{Parent: inode.Root, What: inode.File}, status.Invalid)
	var e wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, What: inode.File, Open: true}, &e)
	if e.Attr.Nlink != 0 {
		t.Fatalf("tmpfile: %+v", e.Attr)
	}
	a.must(&wire.Link{Ino: e.Attr.Ino, Parent: inode.Root, Name: "named"}, &e)
	if e.Attr.Nlink != 1 || !a.lookup(inode.Root, "named").Found {
		t.Fatalf("linked tmpfile: %+v", e.Attr)
	}
}

func TestSessionDeathFreesItsOrphans(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMaster(t, shortLease(t))
	a, b := newMount(t, m).keepAlive(), newMount(t, m)
	f := a.mkfile(inode.Root, "f")
	b.getattr(f.Ino)
	b.set(func() { b.open[f.Ino] = true })
	var rm wire.RemoveReply
	a.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: f.Ino}, &rm)
	if rm.Orphan {
		t.Fatal("the orphan is held for a mount that does not have it open")
	}
	a.getattr(f.Ino)
	b.conn.Close()
	eventually(t, "the dead mount's orphan is gone", func() bool {
		return status.CodeOf(a.call(&wire.GetAttr{Ino: f.Ino}, nil)) == status.Stale
	})
}

func TestOrphanOfALostMountIsKeptForIt(t *testing.T) {
	t.Parallel()
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep = time.Hour
	m := startMaster(t, cfg)
	a, b := newMount(t, m).keepAlive(), newMount(t, m)
	f, g := a.mkfile(inode.Root, "f"), a.mkfile(inode.Root, "g")
	b.getattr(f.Ino)
	b.getattr(g.Ino)
	b.conn.Close()
	// It cannot be asked whether the files are open there: they count as open.
	a.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: f.Ino}, &wire.RemoveReply{})
	a.must(&wire.Remove{Parent: inode.Root, Name: "g", Ino: g.Ino}, &wire.RemoveReply{})
	b2, err := b.again(m, wire.Held{Ino: f.Ino, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	b2.keepAlive().getattr(f.Ino)
	eventually(t, "what it does not have open is gone", func() bool {
		return status.CodeOf(a.call(&wire.GetAttr{Ino: g.Ino}, nil)) == status.Stale
	})
	b2.getattr(f.Ino)
}

// TestRemovalFollowsTheCreateThatOvertookIt: a mount creates and opens a file while it gives W on the directory back.
// The removal or rename that has asked for W goes on while that create is on its way to the changelog.
func TestRemovalFollowsTheCreateThatOvertookIt(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	maker, remover := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	maker.before = func(item wire.RecallItem) { maker.set(func() { maker.open[item.Ino] = true }) }
	for round := range 40 {
		var dir, file wire.EntryReply
		name := fmt.Sprint(round)
		maker.must(&wire.Make{Parent: inode.Root, Name: name, What: inode.Dir, Early: wire.Early{Want: true}}, &dir)
		var removal wire.Message = &wire.Remove{Parent: dir.Attr.Ino, Name: "f"}
		var reply wire.Message = &wire.RemoveReply{}
		if round%2 == 1 {
			remover.mkfile(inode.Root, "next")
			removal = &wire.Rename{Parent: inode.Root, Name: "next", NewParent: dir.Attr.Ino, NewName: "f"}
			reply = &wire.RenameReply{}
		}
		maker.keepWriting()
		removed := remover.start(removal, reply)
		eventually(t, "W is revoked", func() bool { return maker.recalled(dir.Attr.Ino) > 0 })
		made := maker.start(&wire.Make{Parent: dir.Attr.Ino, Name: "f", What: inode.File, Open: true}, &file)
		maker.letGo()
		makeErr, removeErr := result(t, "the create", made), result(t, "the removal", removed)
		if makeErr != nil || removeErr != nil {
			continue // the answer to the revocation was first
		}
		if err := maker.call(&wire.GetAttr{Ino: file.Attr.Ino}, &wire.AttrReply{}); err != nil {
			t.Fatalf("round %d: after %T the open file is gone: %v", round, removal, err)
		}
	}
}
