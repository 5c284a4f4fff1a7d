package chunkd

import (
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// A disk whose log was discarded (logwait.go) counts as being opened until a leader has said which of its copies may lack
// writes (replica.DiscardSuspects). Meanwhile it is held in its place: it only keeps the epoch and the mark, without which
// the server could not register.

var (
	errNoLeader  = errors.New("no leader is connected")
	errOldLeader = errors.New("the leader has 0.5.0 or an earlier version; upgrade the masters")
)

// discardSuspects returns when a disk that is to take a place may serve. Without any master nothing can be judged.
func (s *Server) discardSuspects(place, d *disk) error {
	if !(segment.Ledger{Store: d.store}).LogLost() || len(s.agents) == 0 {
		return nil
	}
	s.log.Warn("disk goes on without the log on its SSD, and serves when the leader has checked it", "dir", d.path)
	place.hold(d)
	var said string
	for pause, discarded := auditRetry, 0; ; pause = min(2*pause, s.probeEvery()) {
		n, err := s.tryDiscard(d)
		if discarded += n; err == nil {
			s.log.Warn("copies that may lack writes are not used any more", "dir", d.path, "copies", discarded)
			return nil
		}
		if d.check(err) != nil && !d.ok() || s.shelf.at(place.path) != place {
			return err
		}
		if text := err.Error(); text != said && pause == s.probeEvery() {
			said = text
			s.log.Warn("disk waits for the leader's check", "dir", d.path, "err", err)
		}
		select {
		case <-s.ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

func (s *Server) tryDiscard(d *disk) (discarded int, err error) {
	h := &auditHost{orderHost{fence: s.fence, s: s, ctx: s.ctx, conn: s.leader.Load()}}
	switch {
	case h.conn == nil || h.conn.Err() != nil:
		return 0, errNoLeader
	case !h.conn.Has(wire.Release6):
		return 0, errOldLeader
	}
	return replica.DiscardSuspects(lostLogDisk{orderDisk{&h.orderHost, d}, segment.Ledger{Store: d.store}}, h.Ask)
}

// hold notes the disk that waits to take the place of d.
func (d *disk) hold(next *disk) {
	if d.held.Store(next); d.onHold != nil {
		d.onHold()
	}
}

// held lists the disks that wait for their logs, or in discardSuspects.
func (s *shelf) held() (list []*disk) {
	for _, place := range s.all() {
		if d := place.held.Load(); d != nil && d.ok() {
			list = append(list, d)
		}
	}
	return list
}

// lostLogDisk is a disk as a replica.LostLogDisk.
type lostLogDisk struct {
	orderDisk
	segment.Ledger
}

func (d lostLogDisk) Writer() chunk.Server { return d.store.Identity().Server }

// MakeEmpty does not wait for the disks that are being opened. A copy on one of those replaces the empty one as a duplicate.
func (d lostLogDisk) MakeEmpty(ids []chunk.ID) error {
	shelf := d.h.s.shelf
	d.h.s.intake.emptying.Lock()
	defer d.h.s.intake.emptying.Unlock()
	disks := slices.Concat(shelf.held(), shelf.alive()) // in this order: one may begin to serve meanwhile
	return segment.Repair{Store: d.store}.MakeEmpty(slices.DeleteFunc(ids, func(id chunk.ID) bool {
		return slices.ContainsFunc(disks, func(o *disk) bool { _, has := o.store.Stat(id); return has })
	}))
}
