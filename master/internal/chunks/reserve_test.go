package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func TestReserveOfAnOutage(t *testing.T) {
	for o, want := range map[shortage]uint64{
		{away: 1, disks: 10, need: 89, total: 1000, free: 200}:  0, // it fits
		{away: 1, disks: 10, need: 110, total: 1000, free: 200}: 200,
		{away: 1, disks: 11, need: 110, total: 1000, free: 200}: 0, // safety comes before the trash
		{away: 5, disks: 10, need: 0, total: 1000, free: 90}:    200,
		{}: 0,
	} {
		if got := o.reserve(); got != want {
			t.Errorf("%v: %d, want %d", o, got, want)
		}
	}
}

// halfSite has 60 files on ten chunkservers. Five are left after a power cut, with so many percent of their space free.
func halfSite(t *testing.T, rule string, percent uint64) (c *cluster, files []inode.Ino) {
	c = codingCluster(t, 10, "", rule)
	c.recode = func(_ *wire.Recode, r *wire.RecodeReply) { r.Length = 60 << 20 }
	for range 60 {
		files = append(files, c.written(60<<20))
	}
	c.pass(stripeDelay + 5*time.Second)
	for i, s := range c.servers {
		if s.reg.Disks[0].Total, s.reg.Disks[0].Free = 1000<<20, percent*10<<20; i >= 5 {
			s.die()
		}
	}
	c.leadAnew()
	return c, files
}

func (c *cluster) recorded(kind wire.EventKind) bool {
	return slices.ContainsFunc(c.host.Events, func(e wire.Event) bool { return e.Kind == kind })
}

func TestRepairThatCannotFitIsPaused(t *testing.T) {
	for name, end := range map[string]func(*cluster){
		"they return": func(c *cluster) {
			for _, s := range c.servers[5:] {
				s.join()
			}
		},
		"disks are added": func(c *cluster) {
			s := c.addServer()
			s.more = c.servers[0].more
			s.join()
		},
		"it is overruled": func(c *cluster) {
			_, err := await(c, func(done func(*wire.Limits, error)) {
				c.Limits.Change(&wire.LimitsArgs{RepairReserve: new(false)}, "root", done)
			})
			c.must(err)
		},
	} {
		for _, rule := range []string{"2", "ec(2,1)"} {
			t.Run(name+"/"+rule, func(t *testing.T) {
				c, _ := halfSite(t, rule, 15)
				c.pass(time.Second)
				lacking := c.Census.Counts().UnderGoal
				c.pass(2 * repairDelay)
				if n := c.Census.Counts().UnderGoal; n != lacking || c.Reserve.Pause() == "" || !c.recorded(wire.EventRepairPaused) {
					t.Fatalf("%d of %d chunks are left; the pause: %q", n, lacking, c.Reserve.Pause())
				}
				end(c)
				c.pass(repairDelay)
				if n := c.Census.Counts().UnderGoal; n != 0 || c.Reserve.Pause() != "" || !c.recorded(wire.EventRepairResumed) {
					t.Fatalf("%d chunks are left; the pause: %q", n, c.Reserve.Pause())
				}
			})
		}
	}
}

func TestRepairUsesTheSpaceAboveItsReserve(t *testing.T) {
	for rule, percent := range map[string]uint64{"2": 25, "3": 15} { // the last of three copies has half the reserve
		c, _ := halfSite(t, rule, percent)
		c.pass(time.Second)
		before := c.Census.Chunks().Copies
		c.pass(repairDelay)
		if made := c.Census.Chunks().Copies - before; made != 5 || c.Reserve.Pause() == "" {
			t.Errorf("goal %s: %d copies of 60 MiB were made in 250 MiB; the pause: %q", rule, made, c.Reserve.Pause())
		}
	}
}

// A new copy lowers the need at once, but the free space only with a later heartbeat.
func TestFastRepairKeepsItsReserve(t *testing.T) {
	c, _ := halfSite(t, "2", 38)
	c.pass(time.Second)
	before := c.Census.Chunks().Copies
	c.pass(repairDelay)
	if made := c.Census.Chunks().Copies - before; made != 15 || c.Reserve.Pause() == "" {
		t.Errorf("%d copies of 60 MiB were made in 900 MiB; the pause: %q", made, c.Reserve.Pause())
	}
}

func TestPausedRepairHoldsUpNoWriter(t *testing.T) {
	c, files := halfSite(t, "2", 15)
	c.term.cfg.MinCopies = 2
	c.pass(2 * repairDelay)
	r := c.prepare(files[slices.IndexFunc(files, func(ino inode.Ino) bool { return len(c.first(ino).Replicas) == 1 })])
	c.pass(time.Second)
	c.must(r.err)
}

func TestPausedRepairHoldsUpNoDrain(t *testing.T) {
	c, files := halfSite(t, "2", 15)
	c.pass(2 * repairDelay)
	loc := c.first(files[slices.IndexFunc(files, func(ino inode.Ino) bool { return len(c.first(ino).Replicas) == 1 })])
	leaving := serversOf(loc)[0]
	c.drainServer(leaving)
	c.pass(repairDelay)
	if !slices.ContainsFunc(c.servers[:5], func(s *fakeServer) bool { return s != c.server(leaving) && s.copies[loc.Chunk] != nil }) {
		t.Error("the last copy stays on the chunkserver that drains")
	}
}

func TestCriticalRepairResumesWithinTheReserve(t *testing.T) {
	c, _ := halfSite(t, "3", 9)
	c.pass(2 * repairDelay)
	before := c.Census.Chunks().Copies
	for _, s := range c.servers[:5] {
		s.reg.Disks[0].Free = 150 << 20
	}
	c.pass(repairDelay)
	if made := c.Census.Chunks().Copies - before; made == 0 || c.Reserve.Pause() == "" {
		t.Errorf("%d copies were made; the pause: %q", made, c.Reserve.Pause())
	}
}

// Two chunkservers are left for chunks that want four copies. The copies that they can take fit.
func TestReserveCountsNoCopiesWithoutAServer(t *testing.T) {
	c := codingCluster(t, 4, "", "4")
	for range 4 {
		c.written(60 << 20)
	}
	for i, s := range c.servers {
		if s.reg.Disks[0].Total, s.reg.Disks[0].Free = 4000<<20, 600<<20; i >= 2 {
			s.die()
		}
	}
	clear(c.server(2).copies)
	c.leadAnew()
	if c.pass(2 * repairDelay); len(c.server(2).copies) != 4 || c.Reserve.shortage.reserve() != 0 {
		t.Errorf("%d copies were made; %v", len(c.server(2).copies), c.Reserve.shortage)
	}
}
