package chunks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Registry serves a chunkserver's connection from its registration to its end, and passes what it reports on to the
// other parts. Chunkservers report to standbys too. A standby only keeps the lists of copies, and builds its placement
// from them when it begins to lead (takeover.go).
type Registry struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	topology *Topology
	disks    *Disks
	health   *Health
	recovery *Recovery
	clones   *clones
	absences *absences
	audits   *Audits

	revocations *Revocations

	conflicts conflicts
	striped   bool // there were stripes when dropOld looked last
}

// registration is a wire.Register that has no answer yet.
type registration struct {
	*wire.Register
	conn    Conn
	done    func(*wire.RegisterReply, error)
	absence *state.ServerAbsent // that it has removed from the changelog
}

func (q *registration) refuse(err error) { q.done(nil, err) }

// Register admits the chunkserver at c, or refuses it.
func (r *Registry) Register(c Conn, m *wire.Register, done func(*wire.RegisterReply, error)) {
	q, cluster := &registration{Register: m, conn: c, done: done}, r.host.State().Cluster()
	switch {
	case r.tooOld(c):
		r.refuseOld(q)
	case !r.leads:
		r.registerOnStandby(q)
	case m.Server == 0:
		q.refuse(status.Errorf(status.Invalid, "a chunkserver without identity"))
	case m.Cluster != "" && m.Cluster != cluster:
		r.log.Error("chunkserver of another cluster refused", "addr", m.Addr, "its cluster", m.Cluster, "cluster", cluster)
		q.refuse(errOtherCluster(m.Cluster, cluster))
	default:
		if err := r.rollback.judge(m); err != nil {
			q.refuse(err)
			return
		}
		r.rollback.muster(m, func() { r.checkConflicts(q, r.enroll) })
	}
}

// tooOld reports whether a chunkserver does not know stripes though there are some. It would serve the holes of an
// overlay as zeros.
func (r *Registry) tooOld(c Conn) bool { return r.hasStripes() && !c.Features().Has(wire.Stripes) }

// dropOld follows each entry, and a takeover. It disconnects the chunkservers that are tooOld: they have registered while
// the first stripe was on its way to the changelog, or with a standby that did not have it yet.
func (r *Registry) dropOld() {
	had := r.striped
	if r.striped = r.hasStripes(); had || !r.striped {
		return
	}
	for _, s := range r.servers.sorted() {
		if conn := s.conn; s.connected() && r.tooOld(conn) {
			conn.Close()
			r.Disconnected(conn)
		}
	}
}

// refuseOld refuses a chunkserver that is tooOld.
func (r *Registry) refuseOld(q *registration) {
	reason := fmt.Sprintf("The chunkserver at %s is refused: its version does not know erasure coding, which this "+
		"cluster uses. Upgrade it", q.Addr)
	if r.conflicts.add(reason, r.host.Now()) {
		r.log.Error("chunkserver refused: " + reason)
	}
	q.refuse(status.Errorf(status.Unsupported, "%s", reason))
}

func errOtherCluster(its, ours string) error {
	return status.Errorf(status.Invalid, "the disks belong to cluster %s, this is %s", its, ours)
}

// registerOnStandby admits a chunkserver that the changelog has as it is. A new one must register with the leader
// first; it tries again.
func (r *Registry) registerOnStandby(q *registration) {
	cluster, addr := r.host.State().Cluster(), r.servers.advertised(q.conn, q.Register)
	known := slices.ContainsFunc(r.host.State().Servers(), func(s state.ServerInfo) bool {
		return s.ID == q.Server && s.Addr == addr && s.Labels == q.Labels
	})
	switch {
	case q.Server == 0 || q.Cluster != "" && cluster != "" && q.Cluster != cluster:
		q.refuse(errOtherCluster(q.Cluster, cluster))
	case cluster == "" || !known:
		q.refuse(pipeline.ErrDeposed)
	default:
		r.checkConflicts(q, r.admit)
	}
}

// enroll logs a chunkserver that is new, was absent, or has another address or other labels, and admits it.
func (r *Registry) enroll(q *registration) {
	addr, known := r.servers.advertised(q.conn, q.Register), r.host.State().Servers()
	i := slices.IndexFunc(known, func(s state.ServerInfo) bool { return s.ID == q.Server })
	switch {
	case q.conn.Err() != nil: // it has waited, and the operator may have forgotten the chunkserver since it died
		q.refuse(q.conn.Err())
	case i >= 0 && known[i].Addr == addr && known[i].Labels == q.Labels && !r.absences.recorded(q.Server):
		r.admit(q)
	case i < 0 && len(known) >= placement.MaxServers:
		r.refuseForNow(q, status.Errorf(status.Busy, "%d chunkservers are known, the most there can be; "+
			"remove those that will not come back with 'varve server forget'", len(known)))
	default:
		if absence, ok := state.AbsenceOf(r.host.State(), q.Server); ok {
			q.absence = &absence
		}
		r.host.Log(&state.ServerSeen{ID: q.Server, Addr: addr, Labels: q.Labels}, func(_ state.Result, err error) {
			if err != nil {
				q.refuse(err)
				return
			}
			r.admit(q)
		})
	}
}

func (r *Registry) refuseForNow(q *registration, err error) {
	r.log.Warn("chunkserver refused", "server", q.Server, "addr", q.Addr, "err", err)
	q.refuse(err)
}

// admit enters a chunkserver in the table. If it has a connection, that is replaced: it has restarted, or lost the
// connection without the master noticing.
func (r *Registry) admit(q *registration) {
	if err := q.conn.Err(); err != nil {
		q.refuse(err) // Disconnected may have been called already
		return
	}
	if r.tooOld(q.conn) { // the first stripe has come since Register
		r.refuseOld(q)
		return
	}
	if r.leads && r.absences.recorded(q.Server) { // since enroll
		r.enroll(q)
		return
	}
	r.absences.admitted(q.Server)
	s := r.servers.byID[q.Server]
	if s == nil {
		s = &server{id: q.Server}
	} else if old := s.conn; old != nil {
		r.Disconnected(old)
		old.Close()
	}
	s.reg, s.beat, s.seen, s.reported = *q.Register, wire.Beat{Disks: q.Disks, Addrs: q.Addrs}, r.host.Now(), false
	s.absence = cmp.Or(s.absence, q.absence)
	reply := &wire.RegisterReply{Cluster: r.host.State().Cluster(), BeatMillis: uint32(r.cfg.Beat.Milliseconds())}
	if r.leads {
		if !r.rollback.Behind() {
			reply.Epoch = r.host.Epoch()
		}
		info := s.space()
		info.Stripes = q.conn.Features().Has(wire.Stripes) // s has no connection yet
		if err := r.replicas.plan.ServerUp(r.nanos(), info); err != nil {
			r.refuseForNow(q, err)
			return
		}
	} else {
		s.listed = placement.List{}
	}
	r.servers.attach(s, q.conn)
	r.servers.learnAddress(q.conn, true)
	s.addr = r.servers.advertised(q.conn, &s.reg)
	r.topology.note(s)
	r.health.connected(s)
	if r.leads {
		r.replicas.locator.admit(s)
		r.recordBack(s)
		r.disks.observe(s)
	}
	r.log.Info("chunkserver connected", "server", s.id, "addr", s.addr, "host", s.view().Host, "disks", len(q.Disks),
		"to a standby", !r.leads)
	q.done(reply, nil)
	if r.leads {
		r.revocations.inform(s)
		r.disks.checkDrains(s)
	}
}

// Disconnected notes that a connection has ended, whether it has registered or not.
func (r *Registry) Disconnected(c Conn) {
	s := r.servers.detach(c)
	if s == nil || !r.leads {
		return
	}
	r.replicas.plan.ServerDown(r.nanos(), s.id)
	if r.servers.Drained(s.id) {
		r.log.Info("drained chunkserver has left", "server", s.id, "addr", s.addr)
		return
	}
	r.servers.changed = r.host.Now()
	r.log.Warn("chunkserver lost", "server", s.id, "addr", s.addr, "err", c.Err())
	r.recordLost(s, c.Err())
	r.health.disconnected(s.id)
}

// Report takes in a part of a chunkserver's list of copies, or changes of it. It calls done before it returns, and
// before it sends the chunkserver anything.
func (r *Registry) Report(c Conn, m *wire.Report, done func(error)) {
	s, err := r.servers.sender(c)
	if err != nil {
		done(err)
		return
	}
	if !r.leads {
		s.list(m)
		done(nil)
		return
	}
	if !s.reported { // a takeover may be under way: this master may not know the new versions
		m.Copies = append(m.Copies, m.Raised...)
	}
	copies := make([]placement.Copy, 0, len(m.Copies))
	for _, k := range m.Copies {
		k := placement.Copy{Chunk: k.Chunk, Version: k.Version, Disk: k.Disk, Damaged: k.Damaged}
		if !r.audits.outdated(s, k) && !r.clones.withhold(s, k) {
			copies = append(copies, k)
		}
	}
	r.replicas.plan.Report(r.nanos(), s.id, copies, m.Last)
	done(nil)
	if m.Last && !s.reported { // copies may have been made while it listed them
		r.catchUp(s, func() { r.reportComplete(s) })
	}
}

// catchUp sends wire.Lead, which fences a chunkserver against earlier leaders, and calls f on its answer. The
// chunkserver answers when it has reported all copies that it has.
func (r *Registry) catchUp(s *server, f func()) {
	conn := s.conn
	r.orders.send(s.id, r.cfg.OrderLimit, &wire.Lead{Epoch: r.host.Epoch()}, nil, func(err error) {
		switch {
		case s.conn != conn: // it has left, or registered again
		case err != nil && !r.rollback.Behind():
			r.log.Warn("chunkserver does not follow; it has to register again", "server", s.id, "addr", s.addr, "err", err)
			conn.Close()
		default:
			f()
		}
	})
}

// reportComplete notes that all copies of a chunkserver are known, and resumes what waited for them.
func (r *Registry) reportComplete(s *server) {
	if s.reported {
		return
	}
	s.reported, s.trimmed, s.absence = true, false, nil
	r.log.Info("chunkserver has reported its copies", "server", s.id, "addr", s.addr)
	r.host.Waits().Wake(wait.For(wait.ServerBack))
	r.health.changes++
	r.servers.reports++
	r.servers.changed = r.host.Now()
	r.recovery.hurry() // it may have what the others lack
	r.recovery.Retry()
}

// Beat takes in a heartbeat.
func (r *Registry) Beat(c Conn, m *wire.Beat) error {
	s, err := r.servers.sender(c)
	if err != nil {
		return err
	}
	r.topology.relabel(s, m)
	if s.beat = *m; !r.leads {
		return nil
	}
	r.replicas.plan.Beat(r.nanos(), s.space())
	r.replicas.plan.SetQueued(s.id, m.Queue)
	if arrived := r.disks.observe(s); arrived && s.reported { // a heartbeat can overtake the report of a disk's copies
		s.reported = false
		r.catchUp(s, func() { r.reportComplete(s) })
	}
	r.disks.checkDrains(s)
	return nil
}

// Mark returns the answer to a heartbeat of the chunkserver at c.
func (r *Registry) Mark(c Conn) wire.Message {
	s := r.servers.byConn[c]
	if s == nil || !c.Features().Has(wire.Marks) {
		return &wire.Empty{}
	}
	return &wire.BeatReply{Mark: r.rollback.markFor(s)}
}

// Trouble takes in a chunkserver's report of lost and damaged copies.
func (r *Registry) Trouble(c Conn, m *wire.Trouble) error {
	s, err := r.servers.sender(c)
	if err != nil {
		return err
	}
	if !r.leads {
		s.unlist(m.Lost)
		for _, id := range m.Damaged {
			s.listed.Damage(id)
		}
		return nil
	}
	if len(m.Lost) > 0 {
		r.log.Warn("chunkserver has lost copies", "server", s.id, "addr", s.addr, "copies", len(m.Lost))
		r.replicas.plan.Lost(s.id, m.Lost)
	}
	if len(m.Damaged) > 0 {
		r.log.Warn("chunkserver has damaged copies", "server", s.id, "addr", s.addr, "copies", len(m.Damaged))
		r.replicas.plan.Damaged(s.id, m.Damaged)
	}
	return nil
}
