package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// labelled makes a cluster with a chunkserver for each set of labels.
func labelled(t *testing.T, labels ...string) *cluster {
	c := newCluster(t, 0)
	for _, l := range labels {
		s := c.addServer()
		s.reg.Labels = l
		s.join()
		c.Replicas.plan.Layout().SetLabels(s.reg.Server, class.LabelsOf(l))
	}
	return c
}

// follow applies an operation as the leader does.
func (c *cluster) follow(op state.Op) {
	res := c.host.Apply(op)
	c.Applied(&res.Effects)
}

// defineRoot defines class 10 by its rules, and gives it to the root.
func (c *cluster) defineRoot(rules ...string) {
	def := state.ClassDef{Number: 10, Name: "c", ArchiveBy: state.ByMtime}
	copy(def.Rules[:], rules)
	c.follow(&state.SetClass{Def: def})
	c.follow(&state.SetMany{Inos: []inode.Ino{inode.Root}, Valid: inode.SetGoal, Goal: def.Number})
}

// leaseNew makes a file and leases its first chunk, as its class says.
func (c *cluster) leaseNew() (inode.Ino, wire.ChunkLoc) {
	c.t.Helper()
	var placed Placed
	ino := c.host.Apply(&state.Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
	c.must(c.Placer.Next(&placed, session, ino, 0))
	c.host.Apply(&state.Lease{Ino: ino, Count: 1})
	return ino, c.Leases.Granted(session, Mount{}, ino, 0, 1, &placed)[0]
}

func TestChunksFollowTheStatesOfTheirClass(t *testing.T) {
	c := labelled(t, "A", "B", "B", "C", "D", "D")
	c.host.Apply(&state.UpgradeTrash{})
	c.host.Apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 3600})
	c.defineRoot("A", "2B", "C", "2D")
	ino, loc := c.leaseNew()
	settles := func(want ...chunk.Server) {
		t.Helper()
		c.pass(repairDelay + 3*time.Second)
		c.wantValid(loc.Chunk, want...)
	}
	if c.write(loc); !slices.Equal(serversOf(loc), []chunk.Server{1}) {
		t.Fatalf("the chunk is written to %v", serversOf(loc))
	}
	settles(1)
	c.finish(ino, loc)
	settles(2, 3)
	c.follow(&state.Archive{Inos: []inode.Ino{ino}, Action: state.ArchiveSet})
	settles(4)
	c.follow(&state.DiscardBy{Remove: state.Remove{Parent: inode.Root, Name: "f"}})
	settles(5, 6)
	c.defineRoot("A", "2B", "C", "A,C")
	settles(1, 4)
}

func TestClassCensus(t *testing.T) {
	c := labelled(t, "A", "B")
	c.store()
	c.defineRoot("", "3")
	ino, loc := c.leaseNew()
	c.write(loc)
	c.finish(ino, loc)
	c.pass(tick)
	goal, named := c.ClassCensus.Of(2), c.ClassCensus.Of(10)
	if goal != (ClassCount{Chunks: 1}) || named != (ClassCount{Chunks: 1, Under: 1}) {
		t.Errorf("class 2 has %+v, and the named one %+v", goal, named)
	}
}

func TestStrictClassGivesNoSpace(t *testing.T) {
	c := labelled(t, "A", "A", "B", "B")
	first := func(rule string) (Placed, error) {
		var placed Placed
		c.pass(tick)
		err := c.Placer.First(&placed, session, class.Under(class.MustParse(rule)), &SmallFiles{})
		return placed, err
	}
	_, err := first("3A:strict")
	wantCode(t, "without enough labels", err, status.NoSpace)
	c.fill(1)
	_, err = first("2A:strict")
	wantCode(t, "with a full chunkserver", err, status.NoSpace)
	if placed, err := first("2A"); err != nil || len(placed[0]) != 2 {
		t.Errorf("a class that is not strict: %v, %v", placed, err)
	}
	c.server(3).die()
	if placed, err := first("2B:strict"); err != nil || !slices.Equal(placed[0], []chunk.Server{4}) {
		t.Errorf("while a chunkserver is away: %v, %v", placed, err)
	}
}

// fill has a chunkserver report that it is full.
func (c *cluster) fill(id chunk.Server) {
	s := c.server(id)
	s.die()
	s.reg.Disks[0].Free = 0
	c.pass(tick)
	s.join()
	c.Replicas.plan.Layout().SetLabels(id, class.LabelsOf(s.reg.Labels))
}

func TestFreeSpaceUnderAClass(t *testing.T) {
	const one = 1 << 39 // free on each chunkserver
	c := labelled(t, "A", "B", "B")
	free := func(rule string, want uint64) {
		t.Helper()
		c.pass(tick)
		if got := c.Capacity.Free(class.Under(class.MustParse(rule))); got > want || got < want-want/50 {
			t.Errorf("%s: %d bytes are free, want %d", rule, got, want)
		}
	}
	free("2", one*3/2)
	free("A,B", one)
	free("2C", one*3/2) // it is stored elsewhere
	free("2C:strict", 0)
	free("5", one) // with three copies
	c.fill(1)
	c.fill(2)
	free("2", 0)
	free("1", one)
}

// A chunkserver that takes no chunks does not hide the room of the others. No removal would raise such a zero.
func TestFreeSpaceBesideUselessChunkserver(t *testing.T) {
	const one = 1 << 39
	for name, spoil := range map[string]func(*cluster){
		"draining": func(c *cluster) {
			_, err := c.setDrain(wire.DrainArgs{Server: c.server(1).reg.Addr, Force: true})
			c.must(err)
		},
		"diskless": func(c *cluster) {
			s := c.server(1)
			s.die()
			s.reg.Disks[0].Failed = true
			c.pass(tick)
			s.join()
			c.Replicas.plan.Layout().SetLabels(1, class.LabelsOf("A"))
		},
	} {
		c := labelled(t, "A", "B")
		twin := c.addServer() // on the host of the second
		twin.reg.Addr = "192.0.2.2:9423"
		twin.join()
		spoil(c)
		c.pass(tick)
		for _, rule := range []string{"2", "3", "A,B"} {
			if got := c.Capacity.Free(class.Under(class.MustParse(rule))); got > one || got < one-one/50 {
				t.Errorf("%s, class %s: %d bytes are free", name, rule, got)
			}
		}
		for _, s := range c.servers[1:] {
			if c.Capacity.Unknown(class.Of(2)) {
				t.Errorf("%s: the room on %s is unknown", name, s.reg.Addr)
			}
			_, err := c.setDrain(wire.DrainArgs{Server: s.reg.Addr, Force: true})
			c.must(err)
			c.pass(tick)
		}
		if !c.Capacity.Unknown(class.Of(2)) {
			t.Errorf("%s: the room is known although no chunkserver takes chunks", name)
		}
	}
}

func TestReclassifyingTakesTurns(t *testing.T) {
	c := labelled(t, "A", "B")
	c.defineRoot("", "A", "2")
	ino := c.host.Apply(&state.Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
	var ended []state.LeaseEnd
	for first := uint32(0); first < 2*ScanStep; first += ScanStep {
		for _, k := range c.host.Apply(&state.Lease{Ino: ino, First: first, Count: ScanStep}).Chunks {
			ended = append(ended, state.LeaseEnd{Index: k.Index, Chunk: k.ID, Version: k.Version, Written: true})
		}
	}
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 2 * ScanStep * chunk.Size, Ended: ended}}})
	for _, end := range ended {
		c.Replicas.plan.Load(end.Chunk)
	}
	archived := func() uint64 { return c.Census.Chunks().Matrix[2][0] }
	c.follow(&state.Archive{Inos: []inode.Ino{ino}, Action: state.ArchiveSet})
	atOnce := archived()
	if c.host.Run(); atOnce != ScanStep || archived() != 2*ScanStep {
		t.Errorf("placement knows the new goal of %d chunks at once, and of %d later", atOnce, archived())
	}
}

// An archived chunk with one copy can be written although master.min-copies asks for two.
func TestWriteQuorumOfAnArchivedFile(t *testing.T) {
	c := labelled(t, "A", "B")
	c.term.cfg.MinCopies = 2
	c.defineRoot("", "2", "A")
	ino, loc := c.leaseNew()
	c.write(loc)
	c.finish(ino, loc)
	c.follow(&state.Archive{Inos: []inode.Ino{ino}, Action: state.ArchiveSet})
	c.pass(repairDelay + 3*time.Second)
	c.wantValid(loc.Chunk, 1)
	c.must(c.prepare(ino).err)
}
