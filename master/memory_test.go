package master

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const tinyMemory = 64 << 10

// fillMemory makes files in the root until the master refuses, and returns how many.
func (mt *mount) fillMemory(prefix string) (files int) {
	mt.t.Helper()
	for ; files < 2000; files++ {
		err := mt.call(&wire.Make{Parent: inode.Root, Name: fmt.Sprint(prefix, files), What: inode.File}, nil)
		if status.CodeOf(err) == status.NoSpace {
			return files
		} else if err != nil {
			mt.t.Fatal(err)
		}
	}
	mt.t.Fatal("the master refuses nothing")
	return files
}

func (mt *mount) removeFiles(prefix string, files int) {
	mt.t.Helper()
	for i := range files {
		name := fmt.Sprint(prefix, i)
		mt.must(&wire.Remove{Parent: inode.Root, Name: name, Ino: mt.lookup(inode.Root, name).Attr.Ino}, nil)
	}
}

func (mt *mount) freeInodes() uint64 {
	mt.t.Helper()
	var r wire.StatDirReply
	mt.must(&wire.StatDir{Ino: inode.Root}, &r)
	return r.FreeInodes
}

func (mt *mount) reserve(count uint32) []inode.Ino {
	mt.t.Helper()
	var r wire.ReserveReply
	mt.must(&wire.Reserve{Count: count}, &r)
	return r.Inos
}

func (mt *mount) wantMemory(level wire.MemoryLevel) {
	mt.t.Helper()
	var r wire.PingReply
	if mt.must(&wire.Ping{}, &r); r.Memory != level || (r.Unreserved == 0) != (level != wire.MemoryFree) {
		mt.t.Fatalf("%+v, want memory level %d", r, level)
	}
}

func TestFullMemoryRefusesWhatAdds(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.MemoryLimit, cfg.TrashTime = tinyMemory, time.Hour
	m, servers := cluster(t, cfg, 2)
	a := newMount(t, m).keepAlive()
	f, _ := written(a, servers, "f", "hello")
	dir := a.mkdir(inode.Root, "dir").Ino
	a.must(&wire.SetXattr{Ino: f, Name: "user.old", Value: []byte("old")}, nil)
	room := a.freeInodes()
	files := a.fillMemory("n")
	if uint64(files) < room || uint64(files) > 2*room || a.freeInodes() != 0 {
		t.Fatalf("%d empty files were made in the room for %d, and %d are free", files, room, a.freeInodes())
	}
	a.wantMemory(wire.MemoryFull)
	a.acquire(f, inode.W)
	for _, req := range []wire.Message{
		&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir},
		&wire.Make{Parent: inode.Root, What: inode.File, Open: true},
		&wire.Rename{Parent: inode.Root, Name: "f", NewParent: dir, NewName: "f", Flags: wire.RenameWhiteout, By: &wire.Remover{}},
		&wire.SetXattr{Ino: f, Name: "user.new"},
		&wire.SetXattr{Ino: f, Name: "user.old", Value: []byte("longer")},
		&wire.Lease{Ino: f, First: 1, Count: 1, Refusable: true},
		asking(wire.AskSnapCreate, wire.SnapCreateArgs{SnapArgs: wire.SnapArgs{Ino: uint64(dir)}}),
		asking(wire.AskShare, wire.ShareArgs{From: uint64(f), To: uint64(a.lookup(inode.Root, "n0").Attr.Ino)}),
		asking(wire.AskCopyTree, wire.CopyArgs{Source: uint64(dir), Parent: uint64(inode.Root), Name: "clone", Time: 1}),
	} {
		if err := a.call(req, nil); status.CodeOf(err) != status.NoSpace || !strings.Contains(err.Error(), "memory is full") {
			t.Errorf("%+v: %v", req, err)
		}
	}
	onLoop(m, func(l *loop) {
		if err := (mirrorHost{host{l}}).Reserve(nil, dir, inode.Usage{}); status.CodeOf(err) != status.NoSpace {
			t.Errorf("a mirror receives: %v", err)
		}
	})
	a.acquire(f, inode.W)
	a.must(&wire.Lease{Ino: f, Count: 1, Refusable: true}, nil)
	a.must(&wire.SetXattr{Ino: f, Name: "user.old", Value: []byte("new")}, nil)
	a.must(&wire.Rename{Parent: inode.Root, Name: "f", NewParent: dir, NewName: "f"}, nil)

	a.removeFiles("n", files/4)
	a.fails(&wire.MakeRoom{Bytes: 1}, status.NoSpace)
	a.fails(&wire.Make{Parent: inode.Root, Name: "again", What: inode.File}, status.NoSpace)
	onLoop(m, func(l *loop) {
		l.log1(&state.Expire{Until: time.Now().Add(2 * time.Hour).UnixNano(), Max: state.MaxPurged}, nil)
	})
	eventually(t, "the purge makes room", func() bool { return a.freeInodes() > 0 })
	a.mkfile(inode.Root, "again")
}

func TestAcknowledgedChangesSurviveFullMemory(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.MemoryLimit = tinyMemory
	m, _ := cluster(t, cfg, 2)
	a, old := newMount(t, m).keepAlive(), dialMountWithout(t, m, wire.Release7)
	old.must(&wire.SessionOpen{}, &old.session)
	old.keepAlive()
	numbers := a.reserve(1024)
	if len(numbers) == 0 || len(numbers) > tinyMemory/int(state.FileNeed)/numbersPart {
		t.Fatalf("%d numbers are reserved", len(numbers))
	}
	for len(old.reserve(1024)) > 0 {
	}
	if a.fillMemory("n") == 0 {
		t.Fatal("numbers were reserved up to the limit")
	}
	for i, ino := range numbers {
		a.must(&wire.Make{Parent: inode.Root, Name: fmt.Sprint(i), What: inode.File, Ino: ino, Early: wire.Early{Time: 1}}, nil)
	}
	f := numbers[0]
	old.must(&wire.Link{Ino: f, Parent: inode.Root, Name: "link"}, nil)
	old.must(&wire.SetXattr{Ino: f, Name: "user.a", Value: make([]byte, 8<<10), Queued: 1}, nil)

	// That was far beyond the limit.
	old.fails(&wire.Link{Ino: f, Parent: inode.Root, Name: "more"}, status.NoSpace)
	a.must(&wire.Link{Ino: f, Parent: inode.Root, Name: "more"}, nil)
	a.must(&wire.SetXattr{Ino: f, Name: "user.b", Queued: 1}, nil)
	a.acquire(f, inode.W)
	a.must(&wire.Lease{Ino: f, Count: 1}, nil)
}

func TestFreedRecordsAreNoRoomForOtherTables(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.MemoryLimit = tinyMemory
	a := newMount(t, startMaster(t, cfg)).keepAlive()
	files := a.fillMemory("n")
	a.removeFiles("n", files)
	if again := a.fillMemory("n"); again < files*9/10 {
		t.Fatalf("%d files fit in the place of %d", again, files)
	} else {
		a.removeFiles("n", again)
	}
	bytes := 0
	for ; a.call(&wire.SetXattr{Ino: inode.Root, Name: fmt.Sprint("user.", bytes), Value: make([]byte, 1000)}, nil) == nil; bytes += 1000 {
	}
	if bytes < tinyMemory/6 || bytes > tinyMemory/3 { // the free records take half, and the attributes count twice
		t.Fatalf("%d bytes of attributes fit", bytes)
	}
}

func TestTablesEndBeforeTheirSlots(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.maxRecords = 100
	a := newMount(t, startMaster(t, cfg)).keepAlive()
	if files := a.fillMemory("n"); files != 99 {
		t.Fatalf("%d files beside the root", files)
	}
	if err := a.call(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir}, nil); !strings.Contains(fmt.Sprint(err), "100 records") {
		t.Fatal(err)
	}
	a.removeFiles("n", 1)
	a.mkfile(inode.Root, "again")
}

func TestSmallestMasterSetsTheLimit(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	small := c.other(lead).cfg
	c.kill(c.other(lead))
	small.MemoryLimit = tinyMemory
	c.cfg[small.ID] = small
	c.start(small.ID)
	a := newMount(t, lead).keepAlive()
	eventually(t, "the leader knows the limit", func() bool { return a.freeInodes() < tinyMemory })
	c.kill(c.other(lead))
	files := a.fillMemory("n")
	problems := func() (n int) {
		for _, p := range lead.Status().Advice {
			if slices.Contains([]string{"check-memory", "check-memory-limit"}, p.Kind) && strings.Contains(p.Text, "master "+small.Name) {
				n++
			}
		}
		return n
	}
	eventually(t, "the status warns, and names the refusal", func() bool { return problems() == 2 })
	a.removeFiles("n", files)
	eventually(t, "the problems end", func() bool { return problems() == 0 })
}

func TestMetadataStopsGrowingWhenTheProcessIsFull(t *testing.T) {
	t.Parallel()
	var available atomic.Int64
	available.Store(1 << 50)
	cfg := testConfig(t, t.TempDir())
	cfg.available = available.Load
	m := startMaster(t, cfg)
	a := newMount(t, m).keepAlive()
	for i := range 20 {
		a.mkfile(inode.Root, fmt.Sprint("n", i))
	}
	a.removeFiles("n", 10) // a purge during an image is what fills a process most
	available.Store(1)
	m.checkResources()
	eventually(t, "the room has shrunk", func() bool { return a.freeInodes() <= 10 })
	if files := a.fillMemory("again"); files < 10 || files > 20 {
		t.Fatalf("%d empty files in the place of 10", files)
	}
	available.Store(1 << 50)
	m.checkResources()
	eventually(t, "there is room", func() bool { return a.freeInodes() > 1000 })
}

func TestPressureEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	full := c.other(lead).cfg
	c.kill(c.other(lead))
	full.available = func() int64 { return 1 }
	c.cfg[full.ID] = full
	c.start(full.ID)
	a := newMount(t, lead).keepAlive()
	eventually(t, "the standby's pressure counts", func() bool { return a.freeInodes() < 1000 })
	c.kill(c.other(lead))
	eventually(t, "there is room", func() bool { return a.freeInodes() > 1000 })
}
