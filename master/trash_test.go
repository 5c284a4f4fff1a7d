package master

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// trashed is how many inodes are in the trash.
func trashed(m *Master) uint64 {
	if t := m.Status().Trash; t != nil {
		return t.Inodes
	}
	return 0
}

// TestTrashExpires: what was removed is looked up in the trash, and gone when its time is over.
func TestTrashExpires(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Second
	m := startMaster(t, cfg)
	a := newMount(t, m).keepAlive()
	d := a.mkdir(inode.Root, "d")
	const files = 2 * trashStep
	var last inode.Ino
	for i := range files {
		last = a.mkfile(d.Ino, fmt.Sprint(i)).Ino
		a.must(&wire.Remove{Parent: d.Ino, Name: fmt.Sprint(i), Ino: last}, &wire.RemoveReply{})
	}
	a.must(&wire.Remove{Parent: inode.Root, Name: "d", Dir: true}, &wire.RemoveReply{})
	if a.lookup(inode.Root, inode.TrashName).Attr.Kind != inode.Dir {
		t.Fatal("the trash is not there")
	}
	eventually(t, "all of it is given up", func() bool { return trashed(m) == 0 })
	a.fails(&wire.GetAttr{Ino: last}, status.Stale)
}

// TestTrashYields: when disks run full, the trash is given up before its time.
func TestTrashYields(t *testing.T) {
	for _, keep := range []bool{true, false} {
		cfg := testConfig(t, t.TempDir())
		cfg.TrashTime, cfg.KeepTrash = time.Hour, keep
		m, servers := cluster(t, cfg, 2)
		a := newMount(t, m).keepAlive()
		ino, loc := a.create("f")
		write(servers, loc, "x")
		a.finish(ino, loc, 1)
		a.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: ino}, &wire.RemoveReply{})
		if n := trashed(m); n != 1 {
			t.Fatalf("%d inodes in the trash", n)
		}
		look := func() uint64 {
			wanted := make(chan uint64)
			m.in.post(func(l *loop) { l.trash.space.look(); wanted <- l.trash.space.wanted })
			return <-wanted
		}
		look()
		for _, s := range servers {
			s.full = true
			if err := s.conn.Call(context.Background(), &wire.Beat{Disks: s.disks()}, nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		if keep {
			if n := look(); n != 0 {
				t.Errorf("%d bytes of a trash that is to be kept are wanted", n)
			}
			continue
		}
		eventually(t, "it is given up", func() bool { return trashed(m) == 0 })
	}
}

// TestTrashMakesRoom: a mount that finds no space gets what the trash has, whatever the chunkservers have said last.
func TestTrashMakesRoom(t *testing.T) {
	for _, keep := range []bool{true, false} {
		cfg := testConfig(t, t.TempDir())
		cfg.TrashTime, cfg.KeepTrash = time.Hour, keep
		m, servers := cluster(t, cfg, 2)
		a := newMount(t, m).keepAlive()
		a.fails(&wire.MakeRoom{Bytes: 1}, status.NoSpace)
		for _, name := range []string{"old", "new"} {
			ino, loc := a.create(name)
			write(servers, loc, "x")
			a.finish(ino, loc, 1)
			a.must(&wire.Remove{Parent: inode.Root, Name: name, Ino: ino}, &wire.RemoveReply{})
		}
		if keep {
			a.fails(&wire.MakeRoom{Bytes: 1}, status.NoSpace)
			continue
		}
		for left := uint64(2); left > 0; {
			left-- // the oldest first, and no more than it takes
			a.must(&wire.MakeRoom{Bytes: 1}, &wire.Empty{})
			if n := trashed(m); n != left {
				t.Errorf("%d inodes are still in the trash, want %d", n, left)
			}
		}
	}
}
