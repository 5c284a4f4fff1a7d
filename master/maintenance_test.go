package master

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const inMaintenance = "a chunkserver is in maintenance"

// secondsOf is a maintenance that lasts longer than any test.
const secondsOf = 3600

// TestMaintenance: while a chunkserver in maintenance is away, what it has is not copied, and that is no problem. Afterwards it is.
func TestMaintenance(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 3)
	a := newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	first := on(servers, loc.Replicas[0])
	o := newTool(t, m)
	var r wire.ForgetReply
	maintain := func(name string, on bool, seconds float64) error {
		return o.ask(wire.AskMaintain, wire.MaintainArgs{Server: name, On: on, Seconds: seconds}, &r)
	}
	if err := maintain("nobody", true, 0); status.CodeOf(err) != status.NotKnown {
		t.Errorf("an unknown server: %v", err)
	}
	if err := maintain(first.addr, true, -1); status.CodeOf(err) != status.Invalid {
		t.Errorf("a time below 0: %v", err)
	}
	if err := maintain(first.addr, true, secondsOf); err != nil || r.ID != first.id.String() || r.Addr != first.addr {
		t.Fatalf("%v, %+v", err, r)
	}
	first.die()
	find := func() wire.ServerStatus {
		for _, s := range m.Status().Servers {
			if s.ID == r.ID {
				return s
			}
		}
		return wire.ServerStatus{}
	}
	eventually(t, "it is away", func() bool { return find().State == "down" })
	if s := find(); !s.Maintenance || time.Until(time.Unix(0, s.Until)).Round(time.Minute) != secondsOf*time.Second {
		t.Errorf("status %+v", s)
	}
	replicated := func() (n int) {
		for _, s := range servers {
			n += s.ordered(wire.KindReplicate)
		}
		return n
	}
	eventually(t, "the planner has put the chunk off", func() bool {
		s := m.Status()
		return s.Chunks.UnderGoal == 1 && s.Repair != nil && s.Repair.Waits == inMaintenance
	})
	if s := m.Status(); len(s.Problems) != 0 || len(s.Advice) != 2 || replicated() != 0 {
		t.Errorf("problems %q, advice %+v, %d copies made", s.Problems, s.Advice, replicated())
	}
	if err := maintain(r.ID, true, 0.001); err != nil { // it ends by itself
		t.Fatal(err)
	}
	eventually(t, "it is over", func() bool { s := find(); return !s.Maintenance && s.Until == 0 })
	eventually(t, "the server is missed", func() bool { _, missed := advised(m.Status(), "server-down"); return missed })
}

// TestMaintenanceGoesOn: a new leader knows who is in maintenance, and what that one had told it before it went.
func TestMaintenanceGoesOn(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	other := c.other(lead)
	servers := []*fakeChunkd{newChunkd(t, lead, 1), newChunkd(t, lead, 2), newChunkd(t, lead, 3)}
	a := newMount(t, lead).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	c.level()
	var there []*fakeChunkd // the same servers at the standby
	for _, s := range servers {
		same := &fakeChunkd{t: t, id: s.id, addr: s.addr, copies: map[chunk.ID]*fakeCopy{}}
		if k, ok := s.copyOf(loc.Chunk); ok {
			same.copies[loc.Chunk] = &k
		}
		same.register(other)
		there = append(there, same)
	}
	gone := loc.Replicas[0].Server
	var r wire.ForgetReply
	newTool(t, lead).must(wire.AskMaintain, wire.MaintainArgs{Server: gone.String(), On: true}, &r)
	servers[gone-1].die()
	there[gone-1].die()
	c.level()
	c.kill(lead)
	next := c.leader()
	eventually(t, "the new leader waits for the server", func() bool {
		s := next.Status()
		return s.Repair != nil && s.Repair.Waits == inMaintenance && s.Chunks.UnderGoal == 1
	})
	known := make(chan int, 1)
	next.in.post(func(l *loop) { known <- l.chunks.Replicas.Known(loc.Chunk) })
	if n := <-known; n != 2 {
		t.Errorf("the new leader knows of %d copies", n)
	}
	for _, s := range there {
		if n := s.ordered(wire.KindReplicate); n != 0 {
			t.Errorf("server %v had to make %d copies", s.id, n)
		}
	}
}

// TestEndSession: a mount that is connected stays, one that is gone is in nobody's way afterwards.
func TestEndSession(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease, cfg.SessionKeep = time.Hour, time.Hour
	m := startMaster(t, cfg)
	a, b := newMount(t, m), newMount(t, m)
	f := a.mkfile(inode.Root, "f")
	a.must(&wire.Lock{Ino: f.Ino, Owner: 1, Type: wire.LockWrite, End: 9}, &wire.LockReply{})
	o := newTool(t, m)
	args := wire.SessionArgs{Session: strconv.FormatUint(a.session.Session, 10)}
	if err := o.ask(wire.AskEndSession, args, &args); status.CodeOf(err) != status.Busy {
		t.Fatalf("a mount that is connected: %v", err)
	}
	done := b.start(&wire.Lock{Ino: f.Ino, Owner: 2, Type: wire.LockWrite, End: 9, Wait: true, Token: 1}, &wire.LockReply{})
	a.conn.Close()
	eventually(t, "the mount is lost", func() bool { return m.Status().Mounts[0].State == "lost" })
	waits(t, "the lock", done)
	o.must(wire.AskEndSession, args, &args)
	comes(t, "the lock", done)
	if err := o.ask(wire.AskEndSession, args, &args); status.CodeOf(err) != status.Stale {
		t.Errorf("once more: %v", err)
	}
	if list := m.Status().Mounts; len(list) != 1 || list[0].Session != fmt.Sprint(b.session.Session) {
		t.Errorf("mounts %+v", list)
	}
}
