package data

import (
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// audit runs the replica.Auditor of the disk, for as long as the process runs.
func (s *server) audit() {
	s.discardSuspects()
	a := replica.Auditor{Disk: orderDisk{s}, Ledger: s.ledger()}
	var checked *link.Conn
	for finalized := s.w.Now; ; s.w.Sleep(s.w.Between(10*seed.Ms, 60*seed.Ms)) {
		h := auditHost{orderHost{server: s, conn: s.leader}}
		switch { // what fails is tried again
		case h.conn == nil || h.conn.Err() != nil || s.h.stalled && !s.w.Calm:
		case h.conn != checked:
			if settled, _ := a.Check(h); settled {
				checked = h.conn
			}
			s.audited = h.conn
		case s.w.Now-finalized >= replica.FinalizeBeats*beat:
			finalized = s.w.Now
			_, _ = a.Finalize(h)
			s.store.Push()
			s.kick()
		}
	}
}

// showDoubts returns, as in package chunkd, when a leader has heard of the doubted copies.
func (s *server) showDoubts(c *link.Conn) error {
	for end := s.w.Now + beat; s.leader == c && s.audited != c && len(s.ledger().Doubted()) > 0 && s.w.Now < end; {
		s.w.Sleep(seed.Ms)
	}
	if s.leader != c {
		return nil
	}
	return replica.ShowDoubts(orderDisk{s}.ID(), s.ledger(), auditHost{orderHost{server: s, conn: c}}.Ask)
}

// auditHost is the server as a replica.AuditHost.
type auditHost struct{ orderHost }

func (h auditHost) Ask(m, reply wire.Message) error { return h.call(h.conn, m, reply) }
