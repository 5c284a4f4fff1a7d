package master

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/listing"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestMissing: chunks that nobody can read are listed with all names of their files, and who may have them.
func TestMissing(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a := newMount(t, m).keepAlive()
	const files = 3
	for i := range files {
		ino, loc := a.create(fmt.Sprint("f", i))
		write(servers, loc, "x")
		a.finish(ino, loc, 1)
		a.must(&wire.Link{Ino: ino, Parent: inode.Root, Name: fmt.Sprint("hard", i)}, &wire.EntryReply{})
	}
	o := newTool(t, m)
	var list wire.MissingList
	if o.must(wire.AskMissing, nil, &list); list.Chunks == nil || len(list.Chunks) != 0 {
		t.Errorf("while all is there: %+v", list)
	}
	servers[0].die()
	servers[1].die()
	eventually(t, "both are down", func() bool {
		s := m.Status()
		down := s.Servers[0].State == "down" && s.Servers[1].State == "down"
		if down && s.Chunks.Missing != files {
			t.Errorf("with all chunkservers down %d chunks are missing", s.Chunks.Missing)
		}
		return down
	})
	list = wire.MissingList{}
	o.must(wire.AskMissing, nil, &list)
	if len(list.Chunks) != files || list.Next != 0 {
		t.Fatalf("missing: %+v", list)
	}
	first, second := m.Status().Servers[0].ID, m.Status().Servers[1].ID
	for i, c := range list.Chunks {
		slices.Sort(c.Paths)
		if !slices.Equal(c.Paths, []string{fmt.Sprint("/f", i), fmt.Sprint("/hard", i)}) || c.Why != "no-copy" || c.Server != first && c.Server != second {
			t.Errorf("chunk %d: %+v", i, c)
		}
	}
}

// A master that has just begun to lead lists missing chunks when it has loaded all.
func TestMissingWhileLoading(t *testing.T) {
	t.Parallel()
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a := newMount(t, m).keepAlive()
	const atOnce = 64
	for first := 0; first < chunks.ScanStep; first += atOnce {
		var group sync.WaitGroup
		for i := range atOnce {
			group.Go(func() { a.create(fmt.Sprint("f", first+i)) })
		}
		group.Wait()
	}
	a.create(fmt.Sprint("f", chunks.ScanStep))
	var step listing.Job[wire.MissingList]
	var list *wire.MissingList
	var err error
	onLoop(m, func(l *loop) {
		l.chunks = l.chunks.StepDown().Lead(func() {})
		step, err = l.listMissing(wire.PartArgs{From: chunks.ScanStep - 10})
		for i := 0; err == nil && list == nil && i < 100; i++ {
			list = step()
		}
	})
	if err != nil || list != nil {
		t.Fatalf("before all is loaded: %+v, %v", list, err)
	}
	eventually(t, "the list is there", func() bool {
		onLoop(m, func(*loop) { list = step() })
		return list != nil
	})
	if !slices.ContainsFunc(list.Chunks, func(c wire.MissingChunk) bool { return c.Paths[0] == fmt.Sprint("/f", chunks.ScanStep) }) {
		t.Errorf("the last file is not among %+v", list.Chunks)
	}
}

// TestOpenFiles: files that are written and files that were removed are listed, by mount if one is named.
func TestOpenFiles(t *testing.T) {
	t.Parallel()
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	written, _ := a.create("written")
	gone := b.mkfile(inode.Root, "gone").Ino
	b.must(&wire.Remove{Parent: inode.Root, Name: "gone", Ino: gone, Open: true}, &wire.RemoveReply{})
	id := func(mt *mount) string { return strconv.FormatUint(mt.session.Session, 10) }
	both := []wire.OpenFile{
		{Session: id(a), Ino: uint64(written), Paths: []string{"/written"}, Writes: true},
		{Session: id(b), Ino: uint64(gone), Paths: []string{}, Removed: true},
	}
	slices.SortFunc(both, func(a, b wire.OpenFile) int { return int(a.Ino) - int(b.Ino) })
	o := newTool(t, m)
	for _, c := range []struct {
		args wire.OpenFilesArgs
		want []wire.OpenFile
	}{
		{wire.OpenFilesArgs{}, both},
		{wire.OpenFilesArgs{Session: both[0].Session}, both[:1]},
		{wire.OpenFilesArgs{From: both[0].Ino + 1}, both[1:]},
	} {
		var list wire.OpenFileList
		if o.must(wire.AskOpenFiles, c.args, &list); fmt.Sprint(list.Files) != fmt.Sprint(c.want) || list.Next != 0 {
			t.Errorf("%+v: %+v, want %+v", c.args, list, c.want)
		}
	}
	if err := o.ask(wire.AskOpenFiles, wire.OpenFilesArgs{Session: "77"}, &wire.OpenFileList{}); status.CodeOf(err) != status.Stale {
		t.Errorf("of no session: %v", err)
	}
}

// TestLockList: locks are listed with who holds them and who waits.
func TestLockList(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	f := a.mkfile(inode.Root, "f")
	a.must(&wire.Lock{Ino: f.Ino, Owner: 1, Pid: 11, Type: wire.LockWrite, Start: 5, End: 9}, &wire.LockReply{})
	b.must(&wire.Lock{Ino: f.Ino, Owner: 2, Pid: 22, Type: wire.LockRead, Flock: true}, &wire.LockReply{})
	done := b.start(&wire.Lock{Ino: f.Ino, Owner: 3, Pid: 33, Type: wire.LockRead, Start: 7, End: 7, Wait: true, Token: 1}, &wire.LockReply{})
	o := newTool(t, m)
	var list wire.LockList
	eventually(t, "one waits", func() bool {
		list = wire.LockList{}
		o.must(wire.AskLocks, nil, &list)
		return len(list.Locks) == 3
	})
	slices.SortFunc(list.Locks, func(a, b wire.LockInfo) int { return int(a.Pid) - int(b.Pid) })
	x, y := strconv.FormatUint(a.session.Session, 10), strconv.FormatUint(b.session.Session, 10)
	want := []wire.LockInfo{
		{Session: x, Ino: uint64(f.Ino), Path: "/f", Kind: "posix", Type: "exclusive", Owner: 1, Pid: 11, Start: 5, End: 9},
		{Session: y, Ino: uint64(f.Ino), Path: "/f", Kind: "flock", Type: "shared", Owner: 2, Pid: 22, End: ^uint64(0)},
		{Session: y, Ino: uint64(f.Ino), Path: "/f", Kind: "posix", Type: "shared", Owner: 3, Pid: 33, Start: 7, End: 7, Waits: true},
	}
	if !slices.Equal(list.Locks, want) {
		t.Errorf("%+v, want %+v", list.Locks, want)
	}
	a.must(&wire.Lock{Ino: f.Ino, Owner: 1, Type: wire.LockFree, End: ^uint64(0)}, &wire.LockReply{})
	comes(t, "the lock", done)
}
