package chunks

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// aWhile is far more than a drain of fake chunkservers takes.
const aWhile = 5 * time.Second

func (c *cluster) setDrain(args wire.DrainArgs) (*wire.DrainStatus, error) {
	c.t.Helper()
	return await(c, func(done func(*wire.DrainStatus, error)) { c.Drains.Set(&args, "ann", done) })
}

func (c *cluster) drainServer(id chunk.Server) {
	c.t.Helper()
	_, err := c.setDrain(wire.DrainArgs{Server: id.String()})
	c.must(err)
}

// wantDrain checks the state of the only drain, and a part of what it waits for.
func (c *cluster) wantDrain(want, waits string) wire.DrainStatus {
	c.t.Helper()
	list := c.Drains.List()
	if len(list) != 1 || list[0].State != want || !strings.Contains(list[0].Waits, waits) {
		c.t.Fatalf("drains %+v, want one that is %s and waits for %q", list, want, waits)
	}
	if logged := state.Drains(c.host.State()); want != wire.DrainRunning && logged[0].Ended == 0 {
		c.t.Fatalf("the changelog has %+v", logged)
	}
	return list[0]
}

// failOver makes the master a standby to which the connected chunkservers report, and then the leader again.
func (c *cluster) failOver() {
	up := slices.DeleteFunc(slices.Clone(c.servers), func(s *fakeServer) bool { return s.conn.Err() != nil })
	c.stepDown()
	for _, s := range up {
		s.join()
	}
	c.lead()
}

func (s *fakeServer) sendBeat() {
	s.c.t.Helper()
	s.c.must(s.c.Registry.Beat(s.conn, &wire.Beat{Disks: slices.Clone(s.reg.Disks)}))
	s.c.host.Run()
}

// storeOn makes a file of a goal whose chunk has a copy on a chunkserver.
func (c *cluster) storeOn(id chunk.Server, goal uint8) (inode.Ino, chunk.ID) {
	for {
		ino, loc := c.store()
		c.Applied(c.setGoalOf(ino, goal))
		if c.pass(tick); c.server(id).copies[loc.Chunk] != nil {
			return ino, loc.Chunk
		}
	}
}

func (c *cluster) setGoalOf(ino inode.Ino, goal uint8) *state.Effects {
	res := c.host.Apply(&state.SetMany{Inos: []inode.Ino{ino}, Valid: inode.SetGoal, Goal: goal})
	return &res.Effects
}

// stored counts the copies that the chunkservers really have.
func (c *cluster) stored(id chunk.ID) (n int) {
	for _, s := range c.servers {
		if s.copies[id] != nil {
			n++
		}
	}
	return n
}

// TestDrainServer: a drain survives a restart and a failover, no chunk is under its goal meanwhile, and afterwards no
// leader misses the chunkserver.
func TestDrainServer(t *testing.T) {
	c := newCluster(t, 4)
	goals := map[chunk.ID]int{}
	for i := range 20 {
		_, id := c.storeOn(1, uint8(1+i%2))
		goals[id] = 1 + i%2
	}
	s := c.server(1)
	c.drainServer(1)
	if d := c.wantDrain(wire.DrainRunning, ""); d.By != "ann" || d.Chunks != uint64(len(s.copies)) {
		t.Errorf("at the beginning: %+v", d)
	}
	s.die()
	c.pass(tick)
	if c.wantDrain(wire.DrainRunning, "not connected"); !c.Servers.Missing() {
		t.Error("the chunkserver is not missed before its drain has ended")
	}
	s.join()
	c.failOver()
	for range aWhile / tick {
		c.pass(tick)
		if _, loc := c.store(); slices.Contains(serversOf(loc), 1) {
			t.Fatal("a new chunk is placed on the chunkserver")
		}
		for id, goal := range goals {
			if c.stored(id) < goal {
				t.Fatalf("chunk %v of goal %d has %d copies", id, goal, c.stored(id))
			}
		}
		if c.Drains.List()[0].State != wire.DrainRunning && len(s.copies) > 0 {
			t.Fatalf("removable with %d copies", len(s.copies))
		}
	}
	c.wantDrain(wire.DrainRemovable, "")
	if _, free := c.Servers.Space(); free != 3*s.reg.Disks[0].Free {
		t.Errorf("%d bytes are free", free)
	}

	c.host.Events = nil
	s.die()
	for range 2 {
		c.wantDrain(wire.DrainRemoved, "")
		if slices.ContainsFunc(c.host.Events, func(e wire.Event) bool { return e.Subject == s.reg.Addr }) {
			t.Errorf("its stop is noticed: %+v", c.host.Events)
		}
		if c.Servers.Missing() || !c.Census.Complete() || c.Census.Counts() != (Counts{}) {
			t.Errorf("missing %v, complete %v, %+v", c.Servers.Missing(), c.Census.Complete(), c.Census.Counts())
		}
		c.failOver()
	}
	_, lost := c.store() // a chunk that is missing for another cause
	for _, id := range serversOf(lost) {
		c.must(c.Registry.Trouble(c.server(id).conn, &wire.Trouble{Lost: []chunk.ID{lost.Chunk}}))
	}
	_, err := await(c, func(done func(*wire.ForgetReply, error)) {
		c.Decommission.ForgetServer(&wire.ForgetArgs{Server: s.reg.Addr}, done)
	})
	if err != nil || len(c.Drains.List()) > 0 {
		t.Errorf("forget: %v, %+v", err, c.Drains.List())
	}
}

func (c *cluster) drainEvents() (list []string) {
	for _, e := range c.host.Events {
		if strings.HasPrefix(string(e.Kind), "drain") {
			list = append(list, string(e.Kind)+" "+e.Subject+" "+e.By)
		}
	}
	return list
}

func TestUndrain(t *testing.T) {
	c := newCluster(t, 3)
	cancel := wire.DrainArgs{Server: c.server(1).reg.Addr, Cancel: true}
	_, err := c.setDrain(cancel)
	wantCode(t, "undrain without a drain", err, status.Invalid)
	c.drainServer(1)
	c.drainServer(1)
	c.pass(aWhile)
	if d, err := c.setDrain(cancel); err != nil || d.State != wire.DrainCancelled || len(c.Drains.List()) > 0 {
		t.Fatalf("%+v, %v", d, err)
	}
	c.storeOn(1, 2)
	if c.server(1).die(); !c.Servers.Missing() {
		t.Error("the chunkserver is not missed")
	}
	want := []string{
		string(wire.EventDrainBegun) + " 192.0.2.1:9422 ann", string(wire.EventDrainEnded) + " 192.0.2.1:9422 ",
		string(wire.EventDrainCancelled) + " 192.0.2.1:9422 ann",
	}
	if got := c.drainEvents(); !slices.Equal(got, want) {
		t.Errorf("events %q", got)
	}
}

func TestDrainRefused(t *testing.T) {
	c := newCluster(t, 4)
	refused := func(id chunk.Server, words ...string) {
		t.Helper()
		_, err := c.setDrain(wire.DrainArgs{Server: id.String()})
		for _, w := range words {
			if err == nil || !strings.Contains(err.Error(), w) {
				t.Errorf("chunkserver %v: %v, want %q in it", id, err, w)
			}
		}
	}
	for _, s := range c.servers { // each has room for 6 GiB of copies
		s.reg.Disks[0].Total, s.reg.Disks[0].Used, s.reg.Disks[0].Free = 16<<30, 9<<30, 7<<30
		s.sendBeat()
	}
	c.storeOn(2, 2)
	c.drainServer(1)
	refused(2, "18.0 GiB have to move", "room for 12.0 GiB", "other drains counted: 1", "--force")
	ino, _ := c.storeOn(2, 3)
	refused(2, "class 3 could not be met")
	c.server(3).die()
	refused(3, "not connected")
	c.server(3).join()

	_, err := c.setDrain(wire.DrainArgs{Server: c.server(2).reg.Addr, Force: true})
	c.must(err)
	c.pass(aWhile)
	if d := c.Drains.List()[1]; d.State != wire.DrainRunning || !d.Blocked || !strings.Contains(d.Waits, "class 3") {
		t.Errorf("forced: %+v", d)
	}
	c.Applied(c.setGoalOf(ino, 2))
	if c.pass(aWhile); c.Drains.List()[1].State != wire.DrainRemovable {
		t.Errorf("with a class that can be met: %+v", c.Drains.List()[1])
	}
}

// TestDrainRefusedForNamedClass: each state of a class counts, but only while a file has the class.
func TestDrainRefusedForNamedClass(t *testing.T) {
	c := newCluster(t, 3)
	s := c.addServer()
	s.reg.Labels = "B"
	s.join()
	def := state.ClassDef{Number: state.FirstNamedClass, Name: "cold", ArchiveBy: state.ByMtime}
	def.Rules[class.Keep], def.Rules[class.Archive] = "2", "B"
	c.host.Apply(&state.SetClass{Def: def})
	ino, _ := c.store()
	c.Applied(c.setGoalOf(ino, def.Number))
	_, err := c.setDrain(wire.DrainArgs{Server: s.reg.Addr})
	if err == nil || !strings.Contains(err.Error(), "class cold (state archive) could not be met") {
		t.Errorf("the last chunkserver with a label: %v", err)
	}
	c.drainServer(1)
	c.Applied(c.setGoalOf(ino, 2))
	c.drainServer(s.reg.Server)
}

// TestDrainIsNoLackOfSpace: a writer waits while the only chunkserver that has come back to a new leader drains.
func TestDrainIsNoLackOfSpace(t *testing.T) {
	c := newCluster(t, 3)
	c.drainServer(1)
	c.server(2).die()
	c.server(3).die()
	c.failOver()
	place := func() error { return c.Placer.First(new(Placed), session, class.Of(2), &SmallFiles{}) }
	wantCode(t, "while the others are away", place(), status.NoServers)
	c.pass(serverWait)
	wantCode(t, "when they have been away for long", place(), status.NoServers)
	for _, s := range c.servers[1:] {
		s.reg.Disks[0].Free = 0
		s.join()
	}
	wantCode(t, "when they are full", place(), status.NoSpace)
}

func TestDrainThatIsNotLogged(t *testing.T) {
	c := newCluster(t, 3)
	c.host.LogErr = status.NotLeader
	_, err := c.setDrain(wire.DrainArgs{Server: c.server(1).reg.Addr})
	wantCode(t, "drain", err, status.NotLeader)
	c.host.LogErr = nil
	c.storeOn(1, 2)
	if list := c.Drains.List(); len(list) > 0 {
		t.Errorf("%+v", list)
	}
}

// TestDrainUnderConstantWriting: a writer that asks for the next lease as soon as it was preempted holds up no drain.
func TestDrainUnderConstantWriting(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	c.write(loc)
	id := loc.Replicas[0].Server
	c.drainServer(id)
	c.pass(aWhile)
	if c.wantDrain(wire.DrainRunning, "1 chunks are open for writing"); !slices.Contains(c.host.preempted, ino) {
		t.Fatal("the writer is not preempted")
	}
	c.finish(ino, loc)
	for r := c.prepare(ino); r.waiting(); {
		c.pass(tick)
	}
	c.host.Apply(&state.Lease{Ino: ino, Count: 1})
	loc = c.Leases.Granted(session, Mount{}, ino, 0, 1, &Placed{})[0]
	if set := serversOf(loc); len(set) != 2 || slices.Contains(set, id) {
		t.Fatalf("the next lease is on %v", set)
	}
	c.pass(aWhile)
	c.wantDrain(wire.DrainRemovable, "")
}

// TestDrainWaitsForUnreportedCopy: under the lease of an earlier leader a mount makes a copy, of which the chunkserver
// says nothing until it is asked.
func TestDrainWaitsForUnreportedCopy(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	s := c.server(loc.Replicas[0].Server)
	c.drainServer(s.reg.Server)
	c.failOver()
	c.pass(aWhile)
	if c.wantDrain(wire.DrainRunning, "open for writing"); !slices.Contains(c.host.preempted, ino) {
		t.Fatal("the writer is not preempted")
	}
	c.write(loc)
	c.finish(ino, loc)
	s.late = wire.KindLead
	c.pass(2 * time.Second)
	c.wantDrain(wire.DrainRunning, "makes sure")
	c.must(s.report())
	s.late = 0
	s.answerLate()
	c.pass(aWhile)
	if c.wantDrain(wire.DrainRemovable, ""); len(s.copies) > 0 || c.stored(loc.Chunk) < 2 {
		t.Errorf("%d copies are left, %d elsewhere", len(s.copies), c.stored(loc.Chunk))
	}
}

// TestDrainWaitsForReports: a chunkserver of which a new leader knows no copies is not empty.
func TestDrainWaitsForReports(t *testing.T) {
	c := newCluster(t, 3)
	_, id := c.storeOn(1, 1)
	c.drainServer(1)
	c.server(1).die()
	c.failOver()
	c.pass(2 * repairDelay)
	c.wantDrain(wire.DrainRunning, "not connected")
	_, err := c.server(1).register()
	c.must(err)
	c.pass(aWhile)
	c.wantDrain(wire.DrainRunning, "still reporting")
	c.must(c.server(1).report())
	c.pass(aWhile)
	if c.wantDrain(wire.DrainRemovable, ""); c.stored(id) != 1 || len(c.server(1).copies) > 0 {
		t.Errorf("%d copies", c.stored(id))
	}
}

func TestDrainBlocked(t *testing.T) {
	for want, spoil := range map[string]func(*fakeServer){
		"no valid copy": func(s *fakeServer) {
			_, id := s.c.storeOn(1, 1)
			s.copies[id].version = 0
			s.join()
		},
		"varve disk forget 0000000000000009": func(s *fakeServer) {
			s.reg.Disks = append(s.reg.Disks, wire.Disk{ID: 9, Path: "/other", Failed: true})
			s.sendBeat()
		},
	} {
		c := newCluster(t, 3)
		spoil(c.server(1))
		c.drainServer(1)
		if c.pass(aWhile); !c.wantDrain(wire.DrainRunning, want).Blocked {
			t.Errorf("%s: it is not called blocked", want)
		}
	}
}

// TestDrainBeginsAgain: a drained chunkserver comes back with a disk that has the last copy of a chunk.
func TestDrainBeginsAgain(t *testing.T) {
	c := newCluster(t, 3)
	_, id := c.storeOn(2, 1)
	c.drainServer(1)
	c.pass(aWhile)
	c.wantDrain(wire.DrainRemovable, "")
	s := c.server(1)
	s.die()
	s.copies = maps.Clone(c.server(2).copies)
	c.must(c.Registry.Trouble(c.server(2).conn, &wire.Trouble{Lost: []chunk.ID{id}}))
	delete(c.server(2).copies, id)
	c.server(2).late, c.server(3).late = wire.KindReplicate, wire.KindReplicate
	s.join()
	c.wantDrain(wire.DrainRunning, "")
	c.pass(2 * time.Second)
	if logged := state.Drains(c.host.State()); logged[0].Ended != 0 {
		t.Errorf("the changelog has %+v", logged)
	}
	for _, other := range c.servers {
		other.late = 0
		other.answerLate()
	}
	c.pass(aWhile)
	if c.wantDrain(wire.DrainRemovable, ""); c.stored(id) != 1 {
		t.Errorf("%d copies", c.stored(id))
	}
}

// TestDrainStaysEnded: a drained chunkserver comes back with a copy that nobody needs, and is then removed as the
// operator was told. Nothing waits for it.
func TestDrainStaysEnded(t *testing.T) {
	c := newCluster(t, 3)
	c.storeOn(2, 1)
	c.drainServer(1)
	c.pass(aWhile)
	s := c.server(1)
	s.die()
	s.copies, s.late = maps.Clone(c.server(2).copies), wire.KindDelete
	s.join()
	c.pass(2 * time.Second)
	s.die()
	c.pass(time.Second)
	if c.wantDrain(wire.DrainRemoved, ""); c.Servers.Missing() {
		t.Error("the master waits for it")
	}
}

// TestDrainBesideUnmetClass: a class that no chunkserver meets loses nothing by a drain.
func TestDrainBesideUnmetClass(t *testing.T) {
	c := newCluster(t, 3)
	def := state.ClassDef{Number: state.FirstNamedClass, Name: "fast", ArchiveBy: state.ByMtime}
	def.Rules[class.Keep] = "2nvme"
	c.host.Apply(&state.SetClass{Def: def})
	ino, _ := c.store()
	c.Applied(c.setGoalOf(ino, def.Number))
	c.drainServer(1)
	if _, err := c.setDrain(wire.DrainArgs{Server: c.server(2).reg.Addr}); err == nil {
		t.Error("one chunkserver would be left for two copies")
	}
}
