package master

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trashkeeper"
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
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Second
	m := startMaster(t, cfg)
	a := newMount(t, m).keepAlive()
	d := a.mkdir(inode.Root, "d")
	const files = 2 * trashkeeper.BatchSize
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
	t.Parallel()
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
			m.in.post(func(l *loop) { wanted <- l.trash.CheckSpace() })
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
	t.Parallel()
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

// TestTrashIsKeptWhereItCannotHelp: neither a question for room nor a write that could never fit costs anything.
func TestTrashIsKeptWhereItCannotHelp(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Hour
	m, servers := cluster(t, cfg, 2)
	a := newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	a.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: ino}, &wire.RemoveReply{})
	a.must(&wire.HasRoom{Bytes: 1}, &wire.Empty{})
	a.fails(&wire.HasRoom{Bytes: 1 << 20}, status.NoSpace)
	a.fails(&wire.MakeRoom{Bytes: 1 << 62}, status.NoSpace)
	if n := trashed(m); n != 1 {
		t.Errorf("%d inodes are in the trash", n)
	}
}

func TestLongestTrashTime(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTimeMax = time.Hour
	a := newMount(t, startMaster(t, cfg)).keepAlive()
	var made wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Mode: 0o755, Uid: 7}, &made)
	for _, c := range []struct {
		user *uint32
		secs uint32
		want status.Code
	}{{new(uint32(7)), 3600, status.OK}, {new(uint32(7)), 3601, status.Perm}, {nil, 3601, status.OK}} {
		args := wire.TreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(made.Attr.Ino), Owner: c.user}, Trash: &c.secs}
		if err := <-a.admin(wire.AskSet, args); status.CodeOf(err) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestMoveOutOfTrashNeedsQuota: all owners in a directory need room, however large it is, but not for what stays.
func TestMoveOutOfTrashNeedsQuota(t *testing.T) {
	t.Parallel()
	const files = trashkeeper.StepsPerTurn + 1
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime, cfg.keepAttached = time.Hour, true
	a := quotaMount(t, startMaster(t, cfg))
	d := a.mkdir(inode.Root, "d").Ino
	all := func(call func(name string) <-chan error) {
		var calls []<-chan error
		for i := range files + 1 {
			calls = append(calls, call(fmt.Sprint(i)))
		}
		for _, c := range calls {
			if err := <-c; err != nil {
				t.Fatal(err)
			}
		}
	}
	all(func(name string) <-chan error {
		return a.start(&wire.Make{Parent: d, Name: name, What: inode.File, Uid: 7}, &wire.EntryReply{})
	})
	all(func(name string) <-chan error {
		by := wire.Remover{Pid: 1}
		if name == "0" {
			by.Pid = 2
		}
		return a.start(&wire.Remove{Parent: d, Name: name, Ino: a.lookup(d, name).Attr.Ino, By: &by}, &wire.RemoveReply{})
	})
	a.must(&wire.Remove{Parent: inode.Root, Name: "d", Dir: true, Ino: d, By: &wire.Remover{Pid: 1}}, &wire.RemoveReply{})
	top := a.lookup(inode.Root, inode.TrashName).Attr.Ino
	limit := func(n uint64) {
		a.ask(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 7, Hard: map[string]*uint64{"inodes": &n}}, &wire.QuotaInfo{})
	}
	limit(files - 1)
	a.fails(&wire.Rename{Parent: top, Name: "d", NewParent: inode.Root, NewName: "d"}, status.QuotaExceeded)
	limit(files)
	a.must(&wire.Rename{Parent: top, Name: "d", NewParent: inode.Root, NewName: "d"}, &wire.RenameReply{})
	if n := a.lookup(inode.Root, "d").Attr.Size; n != files {
		t.Errorf("the directory is seen with %d of %d names", n, files)
	}
}

// TestListDeepTrash: the place where a listing goes on is short at any depth, and is of no use to another user.
func TestListDeepTrash(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Hour
	a := newMount(t, startMaster(t, cfg)).keepAlive()
	dir := inode.Root
	for range 20 {
		dir = a.mkdir(dir, "d").Ino
	}
	for _, name := range []string{"f", "g"} {
		a.must(&wire.Remove{Parent: dir, Name: name, Ino: a.mkfile(dir, name).Ino}, &wire.RemoveReply{})
	}
	args := wire.TrashListArgs{Ino: uint64(inode.Root), Max: 1}
	var first, second wire.TrashListReply
	a.ask(wire.AskTrashList, args, &first)
	args.From, args.User = first.Next, &wire.Asker{Uid: 7}
	if err := <-a.admin(wire.AskTrashList, args); status.CodeOf(err) != status.Stale {
		t.Errorf("another user goes on: %v", err)
	}
	args.User = nil
	a.ask(wire.AskTrashList, args, &second)
	if len(first.Next) != 1 || len(second.Entries) != 1 || second.Entries[0].Path != strings.Repeat("d/", 20)+"g" {
		t.Errorf("%+v, then %+v", first, second)
	}
}

// A removed file is open on two mounts. The reader closes it last, while the writer still has a lease: without W that one
// could neither commit its last writes nor be asked to end the lease.
func TestLastCloseInTrashSparesWriter(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Hour
	m, servers := cluster(t, cfg, 2)
	writer, reader := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := writer.create("f")
	onLoop(m, func(l *loop) { l.caps.Answered(reader.session.Session, nil, []inode.Ino{ino}) })
	write(servers, loc, "hello")
	writer.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: ino, Open: true}, &wire.RemoveReply{})
	for _, mt := range []*mount{writer, reader} {
		mt.must(&wire.Release{Rights: []wire.Held{{Ino: ino, Open: true}}}, &wire.Empty{})
	}
	writer.finish(ino, loc, 5)
	onLoop(m, func(l *loop) {
		if size, leases := l.attr(ino).Size, l.st.LeasesOf(writer.session.Session); size != 5 || len(leases) > 0 {
			t.Errorf("size %d, leases %+v", size, leases)
		}
	})
}
