package chunkd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// auditRetry is the first pause between two checks of a disk with doubted copies. It doubles up to a heartbeat.
const auditRetry = 10 * time.Millisecond

// auditWait is how long a registration or a stop waits for the audit of a disk.
const auditWait = time.Second

// audit runs the replica.Auditor of a disk while that serves. It has a goroutine of its own, since the disk may hang.
func (s *Server) audit(d *disk) {
	h := &auditHost{orderHost: orderHost{fence: s.fence, s: s, ctx: s.ctx}}
	a := replica.Auditor{Disk: orderDisk{&h.orderHost, d}, Ledger: segment.Ledger{Store: d.store}}
	var checked *link.Conn // on which all was settled
	var finalized time.Time
	for pause, beat := auditRetry, s.probeEvery(); d.ok(); pause = min(2*pause, beat) {
		asked := make(chan struct{})
		select {
		case <-s.ctx.Done():
			return
		case asked = <-d.audits:
			pause, finalized = auditRetry, time.Time{}
		case <-time.After(pause):
		}
		h.conn, h.disks = s.leader.Load(), s.shelf.lookup.Load()
		var done bool
		var err error
		switch {
		case h.conn == nil || h.conn.Err() != nil:
		case h.conn != checked:
			left := len(a.Ledger.Doubted())
			if done, err = a.Check(h); done {
				checked = h.conn
			} else if len(a.Ledger.Doubted()) < left {
				pause = auditRetry
			}
		case time.Since(finalized) >= replica.FinalizeBeats*beat:
			d.finalizing.Lock()
			done, err = a.Finalize(h)
			if d.finalizing.Unlock(); done {
				finalized = time.Now()
				d.store.Push()
			}
		}
		if close(asked); d.check(err) != nil {
			s.log.Debug("audit of a disk failed", "dir", d.path, "err", err)
		}
	}
}

// finalizeAll spares the next start the doubts of copies whose leases are over.
func (s *Server) finalizeAll() {
	if c := s.leader.Load(); c != nil && c.Err() == nil {
		disks := s.shelf.alive()
		concurrently(len(disks), len(disks), func(i int) { disks[i].awaitAudit() })
	}
}

// showDoubts lets a new leader know of the doubted copies before it counts on them.
func (s *Server) showDoubts(ctx context.Context, c *link.Conn) error {
	disks := slices.DeleteFunc(slices.Clone(s.shelf.alive()), func(d *disk) bool {
		return len(segment.Ledger{Store: d.store}.Doubted()) == 0
	})
	errs := make([]error, len(disks))
	concurrently(len(disks), len(disks), func(i int) { errs[i] = s.showDoubtsOf(ctx, c, disks[i]) })
	return errors.Join(errs...)
}

// showDoubtsOf returns when the leader knows the doubted copies of a disk. It does not rely on the audit for that, which
// may be waiting for the disk or for an earlier leader.
func (s *Server) showDoubtsOf(ctx context.Context, c *link.Conn, d *disk) error {
	if d.awaitAudit(); !d.finalizing.TryRLock() {
		return nil // no doubt is left
	}
	defer d.finalizing.RUnlock()
	h := &auditHost{orderHost{ctx: ctx, conn: c}}
	return replica.ShowDoubts(d.id, segment.Ledger{Store: d.store}, h.Ask)
}

// awaitAudit has the next step of a disk's audit done now, and waits for it at most auditWait.
func (d *disk) awaitAudit() {
	done, late := make(chan struct{}), time.After(auditWait)
	select {
	case d.audits <- done:
		select {
		case <-done:
		case <-late:
		}
	case <-late:
	}
}

// startAudit begins the audits of a disk that has arrived. Without any master nothing can be judged.
func (s *Server) startAudit(d *disk) {
	if len(s.agents) > 0 {
		go s.audit(d)
		return
	}
	ledger := segment.Ledger{Store: d.store}
	for _, id := range ledger.Doubted() {
		ledger.Trust(id)
	}
}

// auditHost is the server as a replica.AuditHost.
type auditHost struct{ orderHost }

// Changed leaves damage as it is known: an audit replaces no bytes.
func (h *auditHost) Changed(change replica.Change, ids ...chunk.ID) {
	if h.s.changed(h.disks, change, ids...); change == replica.Deleted {
		h.s.tellAll(func(n *news) { n.lost = append(n.lost, ids...) })
	}
}

func (h *auditHost) Ask(m, reply wire.Message) error {
	if m.Kind() == wire.KindAudit && !h.conn.Has(wire.Healing) {
		return status.Unsupported
	}
	ctx, cancel := context.WithTimeout(h.ctx, callTimeout)
	defer cancel()
	return h.conn.Call(ctx, m, nil, reply)
}
