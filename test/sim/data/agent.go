package data

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// agent represents a chunkserver at one master, for as long as the process runs.
type agent struct {
	s      *server
	addr   string
	listen bool // news is collected: a registration is under way or done
	news   news

	passing bool
	passed  seed.Cond
}

// news is what the master does not know yet.
type news struct {
	made   []chunk.ID // copies that appeared
	raised []chunk.ID // copies that have a new version
	gone   []chunk.ID // copies that were removed by order
}

// tell notes news for the next report of all agents.
func (s *server) tell(add func(*news)) {
	for _, a := range s.agents {
		if a.listen {
			add(&a.news)
		}
	}
}

// run keeps the server registered.
func (a *agent) run() {
	for {
		a.session()
		a.listen, a.news = false, news{}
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
		Server: s.h.id, Addr: s.h.addr(), Pid: uint32(s.h.n), Cluster: s.cluster, Epoch: s.high, Disks: s.disks(),
	}, &reply); err != nil {
		return
	}
	if s.cluster == "" {
		if err := s.store.SetCluster(reply.Cluster); err != nil {
			s.w.Failf("%s: %v", s.h, err)
		}
		s.cluster = reply.Cluster
	}
	if err := s.admit(reply.Epoch); err != nil && status.CodeOf(err) != status.OldEpoch {
		s.w.Failf("%s: %v", s.h, err)
	}
	a.listen, a.news = true, news{}
	report := wire.Report{Last: true}
	s.store.Chunks(func(id chunk.ID, info segment.Info) bool {
		if id&noteBit == 0 {
			report.Copies = append(report.Copies, wire.Copy{Chunk: id, Version: info.Version, Length: info.Length})
		}
		return true
	})
	sortCopies(report.Copies)
	err = s.call(c, &report, nil)
	for err == nil && c.Err() == nil {
		s.w.Sleep(beat)
		if err = a.pass(c); err == nil {
			err = s.call(c, &wire.Beat{Disks: s.disks()}, nil)
		}
	}
}

func (s *server) disks() []wire.Disk {
	sp := s.store.Space()
	return []wire.Disk{{Path: "/disk", ID: uint64(s.h.id), Backend: "sim", Total: sp.Total, Used: sp.Used, Free: sp.Free, Chunks: sp.Chunks}}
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
	n := a.news
	a.news = news{}
	if len(n.made)+len(n.raised)+len(n.gone) == 0 {
		return nil
	}
	return a.s.call(c, &wire.Report{Copies: a.s.describe(n.made), Raised: a.s.describe(n.raised), Gone: n.gone}, nil)
}

func (s *server) describe(ids []chunk.ID) (copies []wire.Copy) {
	for _, id := range ids {
		if info, ok := s.store.Stat(id); ok {
			copies = append(copies, wire.Copy{Chunk: id, Version: info.Version, Length: info.Length})
		}
	}
	return copies
}
