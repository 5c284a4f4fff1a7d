package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// restart begins a new term without connections. Each chunkserver has the mark that it was last given.
func (c *cluster) restart() {
	c.pass(tick)
	for _, s := range c.servers {
		s.reg.Mark = c.Rollback.latest()
	}
	c.stepDown()
	c.lead()
	c.pass(tick)
}

// ask registers, and returns where the answer will be.
func (s *fakeServer) ask() *outcome[*wire.RegisterReply] {
	o := &outcome[*wire.RegisterReply]{err: errNoAnswer}
	s.conn = &fakeConn{server: s}
	s.c.Registry.Register(s.conn, &s.reg, func(r *wire.RegisterReply, err error) { o.reply, o.err = r, err })
	s.c.host.Run()
	return o
}

func TestBehindOrdersNothing(t *testing.T) {
	for name, evidence := range map[string]func(*fakeServer){
		"mark":   func(s *fakeServer) { s.reg.Mark.Index += 5 },
		"epoch":  func(s *fakeServer) { s.reg.Epoch = 99 },
		"number": func(s *fakeServer) { s.copies[77] = &fakeCopy{version: 1} },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			_, loc := c.store()
			freed, gone := c.store()
			c.host.Apply(&state.SetAttr{Ino: freed, Valid: inode.SetSize})
			c.restart()
			delete(c.server(loc.Replicas[0].Server).copies, loc.Chunk)
			evidence(c.servers[0])
			for _, s := range c.servers {
				s.ask()
			}
			for _, s := range c.servers {
				c.must(s.report())
				clear(s.orders)
			}
			c.pass(2 * time.Minute)
			if !c.Rollback.Behind() || c.Rollback.Current() || c.Rollback.markFor(c.Servers.byID[1]) != (chunk.Mark{}) {
				t.Errorf("it goes on: %+v", c.Rollback.Evidence())
			}
			if n := c.ordered(wire.KindDelete) + c.ordered(wire.KindReplicate) + c.ordered(wire.KindReplicateMany); n > 0 ||
				c.server(gone.Replicas[0].Server).copies[gone.Chunk] == nil {
				t.Errorf("%d orders to copy or delete", n)
			}
			c.wantValid(loc.Chunk, loc.Replicas[1].Server) // for readers
		})
	}
}

// The first chunkserver to come may have been away during all that the master lacks.
func TestMuster(t *testing.T) {
	c := newCluster(t, 3)
	c.restart()
	c.servers[1].reg.Mark.Index += 5
	first := c.servers[0].ask()
	if first.err != errNoAnswer || c.Servers.Connected() > 0 || c.Rollback.Current() {
		t.Fatalf("one of three is admitted alone: %+v", first)
	}
	if c.servers[1].ask(); first.err != nil || first.reply.Epoch != 0 {
		t.Errorf("after the second one has disagreed the first one gets %+v, %v", first.reply, first.err)
	}

	c = newCluster(t, 3)
	c.restart()
	first = c.servers[0].ask()
	if c.pass(musterWait); first.err != nil || first.reply.Epoch == 0 || !c.Rollback.Current() {
		t.Fatalf("two are dead, and the third one gets %+v, %v", first.reply, first.err)
	}
	c.must(c.servers[0].report())
	c.host.Run()
	c.store()
	c.servers[1].reg.Mark.Index += 5
	wantCode(t, "one that may have other bytes under the new number", c.servers[1].ask().err, status.OldEpoch)
	if e := c.Rollback.Evidence(); e.Behind || len(e.Diverged) != 1 {
		t.Errorf("%+v", e)
	}
}

// With master.sync = quorum a power cut may take the last entries, and the cluster must start all the same.
func TestLostTailNeedsNoOperator(t *testing.T) {
	c := newCluster(t, 1)
	c.term.cfg.LazySync = true
	s := c.servers[0]
	c.pass(tick)
	if m := c.Rollback.markFor(c.Servers.byID[1]); m.Term != 0 {
		t.Errorf("mark %v may not be on disk yet", m)
	}
	if c.pass(3 * markLag); c.Rollback.markFor(c.Servers.byID[1]).Term == 0 {
		t.Error("no mark is ever given")
	}
	s.copies[1] = &fakeCopy{version: 1}
	c.restart()
	s.join()
	if c.host.Run(); s.conn.Err() == nil || c.Rollback.Behind() {
		t.Fatalf("connection %v, %+v", s.conn.Err(), c.Rollback.Evidence())
	}
	c.Registry.Disconnected(s.conn)
	s.join()
	c.pass(2 * time.Minute)
	if _, loc := c.store(); loc.Chunk == 1 || s.copies[1] == nil {
		t.Errorf("the new chunk is %v, and the old one %+v", loc.Chunk, s.copies[1])
	}
}

// The lost history may have coded the chunk of an open lease. Without copies under its number it looks unwritten.
func TestBehindEndsNoLease(t *testing.T) {
	c := newCluster(t, 2)
	_, loc := c.create()
	c.restart()
	for _, s := range c.servers {
		s.reg.Mark.Index += 5
		s.ask()
		c.must(s.report())
	}
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	c.pass(time.Minute)
	if k, ok := c.host.State().Chunk(loc.Chunk); !ok || k.Lease == 0 {
		t.Errorf("the lease is ended: %+v", k)
	}
}

// Chunkservers register with a recovered master while it reads its changelog, and while its Leap is in flight.
func TestNoEvidenceBeforeTheLeap(t *testing.T) {
	c := newCluster(t, 2)
	c.restart()
	c.stepDown()
	for _, s := range c.servers {
		s.reg.Mark.Index += 5
	}
	c.must(c.servers[0].ask().err)
	c.Rollback.Recover()
	c.lead()
	wantCode(t, "before the Leap", c.servers[1].ask().err, status.Again)
	c.host.Apply(&state.Leap{Epoch: c.host.epoch})
	c.Rollback.Tick()
	for _, s := range c.servers {
		s.ask()
	}
	if !c.Rollback.Current() || c.Servers.Connected() != 2 {
		t.Errorf("%d are connected: %+v", c.Servers.Connected(), c.Rollback.Evidence())
	}
}

// A note of a chunk that only the lost history knows has the size of its file.
func TestMasterThatIsBehindKeepsNotes(t *testing.T) {
	for ahead, obsolete := range map[uint64]int{0: 1, 5: 0} {
		c := newCluster(t, 1)
		c.store()
		c.restart()
		s := c.server(1)
		s.reg.Mark.Index += ahead
		s.ask()
		reply, err := c.Leases.ObsoleteNotes(s.conn, &wire.OldNotes{Notes: []wire.Copy{{Chunk: 77, Version: 1}}})
		if c.must(err); len(reply.Notes) != obsolete {
			t.Errorf("the chunkserver is %d entries ahead, and may drop %v", ahead, reply.Notes)
		}
	}
}
