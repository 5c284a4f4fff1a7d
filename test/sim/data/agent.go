package data

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// agent represents a chunkserver at one master, for as long as the process runs.
type agent struct {
	s       *server
	addr    string
	listen  bool // changes are collected: a registration is under way or done
	changes replica.Changes
	damaged []chunk.ID // that the master is to learn of

	passing bool
	passed  seed.Cond
}

// reportBatch is how many replicas one report has of each kind of change.
const reportBatch = 1000

// Changed implements replica.Host.
func (s *server) Changed(change replica.Change, ids ...chunk.ID) {
	if change != replica.Raised && change != replica.Unchanged {
		s.repaired(ids)
	}
	for _, a := range s.agents {
		if a.listen {
			a.changes.Add(change, ids...)
		}
	}
}

// run keeps the server registered.
func (a *agent) run() {
	for {
		a.session()
		a.listen, a.changes = false, replica.Changes{}
		a.s.w.Sleep(a.s.w.Between(20*seed.Ms, 120*seed.Ms))
	}
}

// session is one connection: register, report, then beat until it ends.
func (a *agent) session() {
	s := a.s
	c, err := s.dial(a.addr, link.HandlerFunc(func(c *link.Conn, r *link.Request) { s.serveOrder(a, c, r) }))
	if err != nil {
		return
	}
	defer c.Close()
	var reply wire.RegisterReply
	if err := s.call(c, &wire.Register{
		Server: s.h.id, Addr: s.h.addr(), Pid: uint32(s.h.n), Cluster: s.cluster, Epoch: s.Epoch(), Disks: s.disks(),
		Host: s.h.hostSetting(), Mark: s.mark.Later(segment.MarkOf(s.store.Store)), Logs: s.w.plan.ssds,
	}, &reply); err != nil {
		return
	}
	if s.cluster == "" {
		if err := s.store.SetCluster(reply.Cluster); err != nil {
			s.w.Failf("%s: %v", s.h, err)
		}
		s.cluster = reply.Cluster
	}
	if err := replica.AdmitRegistration(s, reply.Epoch); err != nil {
		s.w.Failf("%s: %v", s.h, err)
	}
	if reply.Epoch != 0 && reply.Epoch == s.Epoch() {
		s.leader = c
	}
	for s.h.ssd.closed() { // its disk is being opened
		if s.w.Sleep(beat / 4); s.beat(c) != nil {
			return
		}
	}
	if s.showDoubts(c) != nil {
		return
	}
	a.listen, a.changes, a.damaged = true, replica.Changes{}, s.brokenChunks()
	report := wire.Report{Last: true}
	s.store.Chunks(func(id chunk.ID, info segment.Info) bool {
		if !replica.IsNote(id) {
			report.Copies = append(report.Copies, replica.Info(info).Copy(id, uint64(s.h.id)))
		}
		return true
	})
	sortCopies(report.Copies)
	if s.w.plan.ssds { // the master must know that the disk serves
		err = s.call(c, &wire.Beat{Disks: s.disks()}, &wire.BeatReply{})
	}
	if err == nil {
		err = s.call(c, &report, nil)
	}
	for err == nil && c.Err() == nil {
		s.w.Sleep(beat)
		if err = a.pass(c); err == nil {
			err = s.beat(c)
		}
	}
}

// beat sends a heartbeat, and keeps the mark of the answer: on disk the first one of a term, and some of the others.
func (s *server) beat(c *link.Conn) error {
	var reply wire.BeatReply
	if err := s.call(c, &wire.Beat{Disks: s.disks()}, &reply); err != nil {
		return err
	}
	s.mark = s.mark.Later(reply.Mark)
	if stored := segment.MarkOf(s.store.Store); stored.Term < s.mark.Term || stored.Index+20 < s.mark.Index {
		return segment.SetMark(s.store.Store, s.mark)
	}
	return nil
}

func (s *server) disks() []wire.Disk {
	if s.h.ssd.closed() {
		return []wire.Disk{{Path: "/disk", ID: uint64(s.h.id), Failed: true, Opening: true, Awaits: s.h.ssd.awaited(s.h)}}
	}
	sp := s.store.Space()
	if s.h.ballast {
		sp.Used, sp.Free = sp.Used+sp.Total/2, sp.Free-sp.Total/2
	}
	return []wire.Disk{{
		Path: "/disk", ID: uint64(s.h.id), Backend: "sim", Total: sp.Total, Used: sp.Used, Free: sp.Free, Chunks: sp.Chunks,
		Labels: "ssd", Draining: s.draining,
	}}
}

// pass tells the master the news. When it returns, the master has all that was
// news when it was called.
func (a *agent) pass(c *link.Conn) error {
	for a.passing {
		a.passed.Wait(a.s.w.Run)
	}
	a.passing = true
	defer func() {
		a.passing = false
		a.passed.Broadcast()
	}()
	changes := a.changes
	a.changes = replica.Changes{}
	for r := range changes.Reports(reportBatch, orderDisk{a.s}.listed) {
		if err := a.s.call(c, r, nil); err != nil {
			return err
		}
	}
	return a.reportDamage(c)
}
