package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const absenceTime = (settleBeats + 1) * time.Second

// leadAnew begins a term that knows only the changelog. The chunkservers that were connected come back.
func (c *cluster) leadAnew() {
	alive := slices.DeleteFunc(slices.Clone(c.servers), func(s *fakeServer) bool { return s.conn.err != nil })
	c.stepDown()
	c.lead()
	for _, s := range alive {
		s.join()
	}
}

func TestLongDeadServerHoldsUpNoLease(t *testing.T) {
	for name, lease := range map[string]func(*cluster) (inode.Ino, wire.ChunkLoc){
		"a new chunk": (*cluster).create,
		"an old chunk": func(c *cluster) (inode.Ino, wire.ChunkLoc) {
			ino, _ := c.store()
			return ino, c.lease(Mount{}, ino)
		},
	} {
		for _, writer := range []string{"lives", "is dead"} {
			t.Run(name+" whose writer "+writer, func(t *testing.T) {
				c := newCluster(t, 4)
				c.server(1).die()
				c.server(2).die()
				c.pass(absenceTime)
				ino, loc := lease(c)
				c.leadAnew()
				if n, seen := c.Census.Counts().Missing, c.Census.Servers()[0].Seen; n != 0 || seen < absenceTime.Seconds() {
					t.Errorf("%d chunks are missing, and the chunkserver was seen %v s ago", n, seen)
				}
				if writer == "lives" {
					c.must(c.prepare(ino).err)
					return
				}
				c.host.closed = true
				c.Recovery.Start(loc.Chunk)
				if c.pass(time.Second); c.Recovery.Len() != 0 {
					t.Error("the recovery waits")
				}
			})
		}
	}
}

// The set of a lease is awaited over any number of terms, and for that lease alone.
func TestAbsentServerWithTheLastWritesIsAwaited(t *testing.T) {
	for _, inherited := range []bool{false, true} {
		c := newCluster(t, 4)
		ino, loc := c.create()
		c.write(loc)
		for _, id := range serversOf(loc) {
			c.server(id).die()
		}
		if inherited {
			c.leadAnew()
		}
		c.pass(absenceTime)
		later, _ := c.create()
		c.leadAnew()
		c.must(c.prepare(later).err)
		r := c.prepare(ino)
		c.pass(serverWait + time.Second)
		wantCode(t, "a lease whose set is down", r.err, status.NoServers)

		c.server(serversOf(loc)[0]).join()
		r = c.prepare(ino)
		c.pass(serverWait + absenceTime)
		c.must(r.err)
		if r, ok := state.AbsenceOf(c.host.State(), serversOf(loc)[1]); !ok || len(r.Leases) > 0 {
			t.Errorf("the lease goes on without a chunkserver, whose record is %v", &r)
		}
	}
}

func TestAbsenceEndsBeforeAServerIsUsed(t *testing.T) {
	for name, back := range map[string]func(*cluster, *fakeServer){
		"later":       func(c *cluster, s *fakeServer) { c.pass(absenceTime); s.join() },
		"in the pass": func(c *cluster, s *fakeServer) { c.host.Advance(absenceTime); c.Tick(); s.join() },
		"before the commit": func(c *cluster, s *fakeServer) {
			c.Registry.absences.commit(state.ServerAbsent{ID: 1})
			s.join()
		},
		"to the standby": func(c *cluster, s *fakeServer) {
			c.pass(absenceTime)
			c.stepDown()
			s.join()
			if c.lead(); s.conn.err != nil {
				s.join()
			}
		},
		"in a lost history":    func(c *cluster, _ *fakeServer) { c.pass(absenceTime); c.host.Apply(&state.Leap{Epoch: 9}) },
		"beside an old master": func(c *cluster, _ *fakeServer) { c.host.Lacks = wire.Release6; c.pass(absenceTime) },
	} {
		c := newCluster(t, 2)
		c.server(1).die()
		if back(c, c.server(1)); c.Registry.absences.recorded(1) {
			t.Errorf("%s: it is still absent", name)
		}
	}
}

func TestAbsentServerWithTheLastCopyIsAwaited(t *testing.T) {
	c := newCluster(t, 2)
	ino, _ := c.store()
	c.server(2).die()
	c.pass(absenceTime)
	loc := c.lease(Mount{}, ino)
	c.server(1).die()
	c.host.Apply(&state.ServerForget{ID: 1})
	c.leadAnew()
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	if c.pass(time.Hour); c.chunk(loc.Chunk).Lease == 0 {
		t.Error("the recovery did not wait")
	}
}

// A chunkserver dies together with the leader. The writer goes on with the other member of its set, but not with a copy
// that may lack its writes.
func TestServerThatDiesWithTheLeader(t *testing.T) {
	for name, x := range map[string]struct {
		written bool
		change  func(*wire.WriteSet)
		goesOn  bool
	}{
		"both were written":      {true, func(s *wire.WriteSet) { s.Resends = false }, true},
		"the other is unwritten": {false, func(*wire.WriteSet) {}, true},
		"the other is no member": {false, func(s *wire.WriteSet) { s.Servers = []chunk.Server{1} }, false},
		"the other was set back": {false, func(s *wire.WriteSet) { s.Resends = false }, false},
		"the set is outdated":    {false, func(s *wire.WriteSet) { s.Version-- }, false},
	} {
		for _, renews := range []bool{false, true} {
			c := newCluster(t, 2)
			ino, _ := c.store()
			loc := c.lease(Mount{}, ino)
			last := &wire.WriteSet{Chunk: loc.Chunk, Version: loc.Version, Servers: serversOf(loc), Resends: true}
			if x.change(last); x.written {
				c.write(loc)
			}
			c.server(1).die()
			c.leadAnew()
			r := &leaseRequest{c: c, ino: ino, last: last, patience: c.host.Now().Add(serverWait)}
			if renews {
				r.Retry()
				c.pass(absenceTime)
			} else {
				m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: []chunk.Server{1}, Last: last}
				_, r.err = await(c, func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) })
			}
			if raised := c.server(2).copies[loc.Chunk].version > loc.Version; raised != x.goesOn || (r.err == nil) != x.goesOn {
				t.Errorf("%s, renewal %t: raised %t: %v", name, renews, raised, r.err)
			}
		}
	}
}

// With fewer members than a write needs, the others get the whole time to return.
func TestTooFewMembersAwaitTheOthers(t *testing.T) {
	c := newCluster(t, 2)
	ino, _ := c.store()
	loc := c.lease(Mount{}, ino)
	c.write(loc)
	c.server(1).die()
	c.leadAnew()
	c.term.cfg.MinCopies = 2
	last := &wire.WriteSet{Chunk: loc.Chunk, Version: loc.Version, Servers: serversOf(loc)}
	r := &leaseRequest{c: c, ino: ino, last: last, patience: c.host.Now().Add(serverWait)}
	r.Retry()
	if c.pass(absenceTime); c.server(2).copies[loc.Chunk].version != loc.Version {
		t.Fatal("the write goes on with one copy")
	}
	c.server(1).join()
	if c.pass(time.Second); r.err != nil || c.server(1).copies[loc.Chunk].version == loc.Version {
		t.Errorf("the write does not go on with both copies: %v", r.err)
	}
}

// A new chunk of which no copy is there is placed anew if its writer has all its bytes.
func TestNewChunkOnAServerThatDiesWithTheLeader(t *testing.T) {
	for _, resends := range []bool{false, true} {
		c := newCluster(t, 2)
		ino, loc := c.create()
		c.server(1).die()
		c.leadAnew()
		last := &wire.WriteSet{Chunk: loc.Chunk, Version: loc.Version, Servers: serversOf(loc), Resends: resends}
		r := &leaseRequest{c: c, ino: ino, last: last, patience: c.host.Now().Add(serverWait)}
		r.Retry()
		if c.pass(serverWait + time.Second); (r.err == nil) != resends {
			t.Errorf("the writer resends: %t: %v", resends, r.err)
		}
	}
}
