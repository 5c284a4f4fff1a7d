package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// list adds a report to a standby's list of a chunkserver's copies.
func (s *server) list(m *wire.Report) {
	s.unlist(m.Gone)
	for _, c := range append(m.Copies, m.Raised...) {
		s.listed.Add(placement.Copy{Chunk: c.Chunk, Version: c.Version, Disk: c.Disk, Damaged: c.Damaged})
	}
	s.reported = s.reported || m.Last
}

func (s *server) unlist(gone []chunk.ID) {
	for _, id := range gone {
		s.listed.Remove(id)
	}
}

// takeOver moves the chunkservers of a standby's table to the new leader, with their lists: those that are connected,
// and those that have left during their maintenance.
func (r *Registry) takeOver(standby *Servers) {
	for _, s := range standby.byID {
		if !s.connected() {
			continue
		}
		if r.rollback.judge(&s.reg) != nil || r.absences.recorded(s.id) {
			s.conn.Close() // it has to register again
			continue
		}
		r.servers.attach(s, s.conn)
	}
	for _, s := range r.servers.sorted() {
		r.takeOverConnected(s)
	}
	for _, m := range r.host.State().Maintained() {
		if s := standby.byID[m.ID]; s != nil && !s.connected() && s.reported {
			r.takeOverAway(s)
		}
	}
	r.replicas.locator.update()
	r.replicas.warmUp()
}

// takeOverConnected fences a chunkserver against the old leader. It reports what is new before it answers; until then
// its list is not relied on.
func (r *Registry) takeOverConnected(s *server) {
	plan, conn, listed := r.replicas.plan, s.conn, s.listed
	s.listed = placement.List{}
	s.addr = r.servers.advertised(conn, &s.reg) // the other voters may have been away when it registered
	r.topology.note(s)
	if err := plan.ServerUp(r.nanos(), s.space()); err != nil {
		r.log.Warn("chunkserver cannot be taken over; it has to register again", "server", s.id, "addr", s.addr, "err", err)
		conn.Close()
		return
	}
	listed.HandOver(plan, r.nanos(), s.id)
	complete := s.reported
	s.reported = false
	r.recordBack(s)
	r.disks.observe(s)
	r.catchUp(s, func() {
		if !complete {
			return // the last part of its list is still to come
		}
		r.replicas.whenWarm(func() {
			if s.conn == conn {
				plan.Report(r.nanos(), s.id, nil, true)
				r.reportComplete(s)
			}
		})
	})
}

// takeOverAway enters the copies of a chunkserver in maintenance that is not connected.
func (r *Registry) takeOverAway(s *server) {
	plan := r.replicas.plan
	if err := plan.ServerUp(r.nanos(), s.space()); err != nil {
		return // what it has is copied, as if nothing were known of it
	}
	s.listed.HandOver(plan, r.nanos(), s.id)
	plan.ServerDown(r.nanos(), s.id)
	r.servers.byID[s.id] = s
}
