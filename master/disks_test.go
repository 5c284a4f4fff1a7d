package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// otherDisk is a disk that no fake chunkserver has by itself.
func otherDisk(path string) wire.Disk {
	return wire.Disk{Path: path, ID: 0xd15c, Total: 200 << 30, Free: 100 << 30}
}

// restartWith starts the chunkserver again with other disks, which are empty. putBack does so with what it had before.
func (s *fakeChunkd) restartWith(m *Master, disks ...wire.Disk) (putBack func(*Master)) {
	s.t.Helper()
	swap := func(m *Master, copies map[chunk.ID]*fakeCopy, disks []wire.Disk) (old map[chunk.ID]*fakeCopy) {
		s.die()
		s.mu.Lock()
		old, s.copies, s.instead = s.copies, copies, disks
		s.mu.Unlock()
		s.register(m)
		return old
	}
	old := swap(m, map[chunk.ID]*fakeCopy{}, disks)
	return func(m *Master) { swap(m, old, nil) }
}

// loggedDisks lists the disks of a master's changelog.
func loggedDisks(m *Master) (list []state.Disk) {
	onLoop(m, func(l *loop) { list = l.st.Disks() })
	return list
}

// oneCopy is a master with one chunkserver, and goal 1.
func oneCopy(t *testing.T, cfg Config) (*Master, []*fakeChunkd) {
	t.Helper()
	m, servers := cluster(t, cfg, 1)
	newTool(t, m).must(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(inode.Root), Goal: 1}, &wire.GoalReply{})
	return m, servers
}

// createAlone makes a file with a lease, whose chunk has one copy.
func (mt *mount) createAlone(name string) (inode.Ino, wire.ChunkLoc) {
	mt.t.Helper()
	ino := mt.mkfile(inode.Root, name).Ino
	mt.acquire(ino, inode.W)
	return ino, mt.leased(ino)
}

// TestRepairWaitsForDisks: however a disk goes, no chunk is zeroed that may be on it, also by a master that has never
// seen the disk, until the operator forgets it.
func TestRepairWaitsForDisks(t *testing.T) {
	for name, c := range map[string]struct {
		disks   []wire.Disk
		problem string
	}{
		"taken out":        {[]wire.Disk{otherDisk("/e")}, "is missing: the chunkserver runs without it"},
		"new store":        {[]wire.Disk{otherDisk("/d")}, "is missing: another disk is in its place"},
		"failed":           {[]wire.Disk{otherDisk("/e"), {Path: "/d", ID: 1, Failed: true}}, "has failed"},
		"cannot be opened": {[]wire.Disk{otherDisk("/e"), {Path: "/d", Failed: true}}, "has failed"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			m, servers := oneCopy(t, cfg)
			a := newMount(t, m)
			ino, loc := a.createAlone("f")
			write(servers, loc, "x")
			a.finish(ino, loc, 1)
			a.must(&wire.SessionClose{}, nil)
			var r wire.RepairReply
			repair := func() error { return newTool(t, m).ask(wire.AskRepair, wire.RepairArgs{Ino: uint64(ino)}, &r) }
			forget := func(force bool) error {
				args := wire.ForgetDiskArgs{Server: servers[0].addr, Disk: chunks.DiskID(1), Force: force}
				return newTool(t, m).ask(wire.AskForgetDisk, args, &wire.ForgetDiskReply{})
			}
			refused := func(what string, err error, text string) {
				t.Helper()
				if status.CodeOf(err) != status.Busy || !strings.Contains(err.Error(), text) {
					t.Fatalf("%s: %v", what, err)
				}
			}
			restart := func() {
				kill(m)
				m = startMaster(t, cfg)
			}
			refused("forgetting a disk in use", forget(true), "is in use")

			putBack := servers[0].restartWith(m, c.disks...)
			refused("repair", repair(), "disk /d on "+servers[0].addr)
			restart()
			refused("forgetting a disk of a server that is away", forget(true), "is not connected")
			if d := m.Status().Servers[0].Disks; len(d) < 2 || !slices.ContainsFunc(d, func(d wire.DiskStatus) bool { return d.State == wire.DiskOffline }) {
				t.Errorf("disks of a server that has not come: %+v", d)
			}
			servers[0].register(m)
			refused("repair by the next master", repair(), "varve disk forget")
			refused("forgetting the only copy", forget(false), "1 chunks")
			problem(t, m, c.problem)
			var missing wire.MissingList
			newTool(t, m).must(wire.AskMissing, wire.PartArgs{}, &missing)
			if len(missing.Chunks) != 1 || missing.Chunks[0].Disk != "/d" {
				t.Errorf("missing: %+v", missing)
			}

			putBack(m)
			if err := repair(); err != nil || r != (wire.RepairReply{Unchanged: 1}) {
				t.Fatalf("with the disk back: %+v, %v", r, err)
			}
			servers[0].restartWith(m, c.disks...)
			if err := forget(true); err != nil {
				t.Fatal(err)
			}
			restart()
			servers[0].register(m)
			if err := repair(); err != nil || r != (wire.RepairReply{Erased: 1}) {
				t.Fatalf("with the disk forgotten: %+v, %v", r, err)
			}
			if p := strings.Join(m.Status().Problems, "\n"); strings.Contains(p, "is missing") {
				t.Errorf("problems: %s", p)
			}
		})
	}
}

// TestRepairHearsAReturningDisk: the beat with a disk that is back comes before the report of its copies.
func TestRepairHearsAReturningDisk(t *testing.T) {
	m, servers := oneCopy(t, testConfig(t, t.TempDir()))
	s, a := servers[0], newMount(t, m).keepAlive()
	ino, loc := a.createAlone("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	s.restartWith(m, wire.Disk{Path: "/d", ID: 1, Failed: true})
	s.wrote(loc, "x")
	s.instead = nil
	if err := s.conn.Call(t.Context(), &wire.Beat{Disks: s.disks()}, nil, nil); err != nil {
		t.Fatal(err)
	}
	var r wire.RepairReply
	o := newTool(t, m)
	eventually(t, "the file is whole", func() bool { return o.ask(wire.AskRepair, wire.RepairArgs{Ino: uint64(ino)}, &r) == nil })
	if r != (wire.RepairReply{Unchanged: 1}) {
		t.Fatalf("%+v", r)
	}
}

// TestDeadWriterOnAMissingDisk: what a writer synced before its host lost power is not dropped as never written when
// the chunkserver starts without the disk.
func TestDeadWriterOnAMissingDisk(t *testing.T) {
	for _, newMaster := range []bool{false, true} {
		t.Run(fmt.Sprint("new master ", newMaster), func(t *testing.T) {
			cfg := shortLease(t)
			m, servers := oneCopy(t, cfg)
			a := newMount(t, m).keepAlive()
			ino, loc := a.createAlone("f")
			a.keepWriting()
			noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
			if newMaster {
				kill(m)
				m = startMaster(t, cfg)
			}
			putBack := servers[0].restartWith(m, otherDisk("/e"))
			a.conn.Close()
			eventually(t, "the session is closed", func() bool { return len(m.Status().Mounts) == 0 })
			tried := make(chan struct{})
			onLoop(m, func(l *loop) { l.chunks.Recovery.Then(loc.Chunk, func() { close(tried) }) })
			<-tried
			putBack(m)
			b := newMount(t, m).keepAlive()
			var lay wire.LayoutReply
			eventually(t, "the lease has ended", func() bool { return m.Status().Chunks.Leased == 0 })
			b.wantSize("with the disk back", ino, 6, then+70)
			if b.must(&wire.Layout{Ino: ino, Count: 1}, &lay); len(lay.Chunks) != 1 || len(lay.Chunks[0].Replicas) != 1 {
				t.Fatalf("of what was synced is left %+v", lay.Chunks)
			}
		})
	}
}

// TestLivingWriterOnAMissingDisk: a chunk with committed bytes is not begun anew while its disk is away, which would make
// the only copy stale. One that holds nothing yet is.
func TestLivingWriterOnAMissingDisk(t *testing.T) {
	m, servers := oneCopy(t, testConfig(t, t.TempDir()))
	a := newMount(t, m).keepAlive()
	ino, loc := a.createAlone("f")
	write(servers, loc, "synced")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 6}}}, &wire.CommitReply{})
	empty, emptyLoc := a.createAlone("empty")
	fail := func(ino inode.Ino, loc wire.ChunkLoc) error {
		return a.call(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: []chunk.Server{1}}, &wire.LeaseReply{})
	}
	a.keepWriting()
	putBack := servers[0].restartWith(m, otherDisk("/e"))
	newChunkd(t, m, 2)
	if err := fail(ino, loc); status.CodeOf(err) != status.NoServers {
		t.Fatalf("with committed bytes on the disk: %v", err)
	}
	if err := fail(empty, emptyLoc); err != nil {
		t.Fatalf("without: %v", err)
	}
	putBack(m)
	if err := fail(ino, loc); err != nil {
		t.Fatalf("with the disk back: %v", err)
	}
	if c, _ := servers[0].copyOf(loc.Chunk); c.version <= loc.Version || c.bytes != "synced" {
		t.Fatalf("the copy is %+v", c)
	}
}

// TestLeaseWaitsForADisk: a write to a chunk whose only copy is on a disk that is out for a moment waits, as it does for
// a chunkserver.
func TestLeaseWaitsForADisk(t *testing.T) {
	m, servers := oneCopy(t, testConfig(t, t.TempDir()))
	a := newMount(t, m).keepAlive()
	ino, loc := a.createAlone("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	putBack := servers[0].restartWith(m, otherDisk("/e"))
	answer := make(chan error, 1)
	go func() { answer <- a.call(&wire.Lease{Ino: ino, Count: 1}, &wire.LeaseReply{}) }()
	eventually(t, "the lease waits", func() (waits bool) {
		onLoop(m, func(l *loop) { waits = l.waits.Count(wait.For(wait.ServerBack)) > 0 })
		return waits || len(answer) > 0
	})
	putBack(m)
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
}

// TestSettledDiskHoldsUpNoLease: a disk that waits for its replacement costs no writer anything after a failover.
func TestSettledDiskHoldsUpNoLease(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	m, servers := oneCopy(t, cfg)
	servers[0].restartWith(m, otherDisk("/e"))
	eventually(t, "the disk is settled", func() bool { return loggedDisks(m)[0].State == state.DiskAbsent })
	a := newMount(t, m)
	ino, loc := a.createAlone("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	a.leased(ino) // and nothing is written under this lease
	kill(m)
	m = startMaster(t, cfg)
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	servers[0].register(m)
	a.keepAlive().leased(ino)
}

// TestDisksBesideAnOlderMaster: while a master could not follow, the leader keeps disks in memory; it logs them, also
// those that went meanwhile, when that one is upgraded.
func TestDisksBesideAnOlderMaster(t *testing.T) {
	c := newTrio(t, nil)
	lead := c.leader()
	other := c.other(lead)
	id := other.cfg.ID
	c.silence(other, lead)
	old, err := link.Dial(t.Context(), "tcp", lead.cfg.RaftAddr, link.Config{
		Key: testKey, Role: wire.RoleVoter, Want: wire.RoleVoter, Log: lead.cfg.Log, Name: func() string { return fmt.Sprint(id) },
		Omit: wire.Supported,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	old.Notify(&wire.VoterBeat{ID: id, What: wire.VoterMaster, Version: "older", Uptime: 1})
	old.Notify(&wire.Knows{Features: wire.Trash})
	eventually(t, "one is of an older version", func() bool {
		return slices.ContainsFunc(lead.loop.net.Beats(), func(b voters.Beat) bool { return b.Features == wire.Trash })
	})
	newChunkd(t, lead, 1).restartWith(lead, otherDisk("/e"))
	problem(t, lead, "is missing")
	if list := loggedDisks(lead); len(list) > 0 {
		t.Fatalf("logged: %v", list)
	}
	old.Close()
	c.start(id)
	eventually(t, "the standby has both disks", func() bool { return len(loggedDisks(c.masters[id])) == 2 })
}

// TestDiskOnAnotherHost: a chunkserver that is started on a disk of one that runs is not told to empty it.
func TestDiskOnAnotherHost(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	newChunkd(t, m, 5)
	moved := newFake(t, 5)
	moved.pid, moved.instead = 77, []wire.Disk{otherDisk("/e")}
	if err := moved.enter(m); err == nil || !strings.Contains(err.Error(), "put them back") || strings.Contains(err.Error(), "empty") {
		t.Fatal(err)
	}
}

// TestLayoutCallsOnlyLostChunksLost: a reader gives such a chunk up at once.
func TestLayoutCallsOnlyLostChunksLost(t *testing.T) {
	m, servers := oneCopy(t, testConfig(t, t.TempDir()))
	s, a := servers[0], newMount(t, m).keepAlive()
	ino, loc := a.createAlone("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	want := func(when string, gone, lost bool) {
		t.Helper()
		var got wire.LayoutReply
		if a.must(&wire.Layout{Ino: ino, Count: 1}, &got); got.Chunks[0].Gone != gone || got.Chunks[0].Lost != lost {
			t.Errorf("%s: %+v", when, got.Chunks[0])
		}
	}
	s.restartWith(m, wire.Disk{Path: "/d", ID: 1, Failed: true, Opening: true})
	want("while its disk is being opened", true, false)
	s.restartWith(m, wire.Disk{Path: "/d", ID: 1, Failed: true})
	want("while its disk has failed", true, false)
	s.restartWith(m, otherDisk("/e"))
	want("while its disk is missing", true, false)
	s.restartWith(m, wire.Disk{Path: "/d", ID: 1}, otherDisk("/e"))
	want("when its disk is back without it", true, true)

	refuse := func(f func(wire.Message) error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.fail = f
	}
	refuse(func(wire.Message) error { return status.Busy })
	want("while its chunkserver does not report", true, false)
	refuse(nil)
	s.wrote(loc, "x")
	want("with a copy that was not reported yet", false, false)
}
