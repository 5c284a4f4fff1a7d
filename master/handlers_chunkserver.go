package master

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// register answers wire.Register.
func (l *loop) register(q *request, m *wire.Register) {
	switch {
	case m.Server == 0:
		l.refuse(q, status.Errorf(status.Invalid, "a chunkserver without identity"))
		return
	case m.Cluster != "" && m.Cluster != l.st.Cluster():
		l.slog.Error("chunkserver of another cluster refused", "addr", m.Addr, "its cluster", m.Cluster, "cluster", l.st.Cluster())
		l.refuse(q, status.Errorf(status.Invalid, "the disks belong to cluster %s, this is %s", m.Cluster, l.st.Cluster()))
		return
	case m.Epoch > l.epoch:
		l.outdated(q, m)
		return
	}
	l.unrivalled(q, m, func() { l.enlist(q, m) })
}

// enlist notes a chunkserver in the changelog, if it is not there as it is now.
func (l *loop) enlist(q *request, m *wire.Register) {
	addr, servers := l.announced(q.conn, m), l.st.Servers()
	i := slices.IndexFunc(servers, func(s state.ServerInfo) bool { return s.ID == m.Server })
	switch {
	case i >= 0 && servers[i].Addr == addr && servers[i].Labels == m.Labels:
		l.welcome(q, m)
		return
	case i < 0 && len(servers) >= placement.MaxServers:
		l.refuseServer(q, m, status.Errorf(status.Busy, "%d chunkservers are known, the most there can be; "+
			"remove those that will not come back with 'varve server forget'", len(servers)))
		return
	}
	l.log1(&state.ServerSeen{ID: m.Server, Addr: addr, Labels: m.Labels}, func(_ state.Result, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		l.welcome(q, m)
	})
}

// refuseServer does not take a chunkserver in, for now.
func (l *loop) refuseServer(q *request, m *wire.Register, err error) {
	l.slog.Warn("chunkserver refused", "server", m.Server, "addr", m.Addr, "err", err)
	l.refuse(q, err)
}

// outdated refuses a chunkserver that has obeyed a master of a later epoch. That is
// how a master may learn that it was deposed. But if its lease holds nobody can have deposed
// it: its directory is older than that master's, a backup for example.
func (l *loop) outdated(q *request, m *wire.Register) {
	if !l.log.Leased() {
		l.slog.Warn("chunkserver has obeyed a master of a later epoch", "addr", m.Addr, "its epoch", m.Epoch, "epoch", l.epoch)
		l.refuse(q, status.Errorf(status.OldEpoch, "epoch %d here, %d there", l.epoch, m.Epoch))
		return
	}
	ahead := l.chunks.ahead
	if _, said := ahead[m.Server]; !said {
		l.slog.Error("chunkserver refused: it has obeyed a master of a later epoch, so that this master's directory is an older state. If the newer one is lost: "+l.newEpoch(m.Epoch),
			"addr", m.Addr, "its epoch", m.Epoch, "epoch", l.epoch)
	}
	ahead[m.Server] = m.Epoch
	l.refuse(q, status.Errorf(status.OldEpoch, "epoch %d here, %d there: the master's directory is an older state; if the newer one is lost, 'varve master recover --epoch %d' on its host",
		l.epoch, m.Epoch, m.Epoch))
}

// newEpoch says how this master comes to an epoch above those that have been seen.
func (l *loop) newEpoch(seen uint64) string {
	return fmt.Sprintf("stop all masters and metaloggers, then 'varve master recover --dir %s --epoch %d --yes'", l.cfg.Dir, seen)
}

// welcome takes a chunkserver in, also while this master is a standby. One that was connected before is
// replaced: it has restarted, or its connection was lost without a word.
func (l *loop) welcome(q *request, m *wire.Register) {
	if err := q.conn.Err(); err != nil {
		l.refuse(q, err) // its end has been told already
		return
	}
	room := l.chunks
	s := room.servers[m.Server]
	if s == nil {
		s = &chunkd{id: m.Server}
	} else if s.conn != nil {
		old := s.conn
		l.serverGone(old)
		old.Close()
	}
	s.reg, s.beat, s.seen, s.told = *m, wire.Beat{Disks: m.Disks}, l.now, false
	reply := &wire.RegisterReply{Cluster: l.st.Cluster(), BeatMillis: uint32(l.cfg.Beat.Milliseconds())}
	if room.plan == nil {
		s.warm = map[chunk.ID]chunk.Version{}
	} else {
		reply.Epoch = l.epoch
		delete(room.ahead, m.Server)
		if err := room.plan.ServerUp(l.nanos(), s.space()); err != nil {
			l.refuseServer(q, m, err)
			return
		}
	}
	room.servers[m.Server] = s
	room.sick.Connected(l.nanos(), m.Server)
	s.conn = q.conn
	q.conn.SetValue(s)
	l.found(s)
	if room.plan != nil {
		room.disks.observe(s)
	}
	l.slog.Info("chunkserver connected", "server", s.id, "addr", s.addr, "disks", len(m.Disks), "to a standby", room.plan == nil)
	l.reply(q, reply)
}

// serverOf is the chunkserver that a request comes from, nil when its
// connection was replaced or it has not registered.
func (l *loop) serverOf(q *request) *chunkd {
	s, _ := q.conn.Value().(*chunkd)
	if s == nil || s.conn != q.conn {
		l.refuse(q, status.Errorf(status.Stale, "this connection has not registered"))
		return nil
	}
	s.seen = l.now
	return s
}

// report answers wire.Report.
func (l *loop) report(q *request, m *wire.Report) {
	s := l.serverOf(q)
	if s == nil {
		return
	}
	if !s.told { // a takeover is under way: the new version may be news here
		m.Copies = append(m.Copies, m.Raised...)
	}
	copies := make([]placement.Copy, 0, len(m.Copies))
	for _, c := range m.Copies {
		if !l.unknownClone(c.Chunk) {
			copies = append(copies, placement.Copy{Chunk: c.Chunk, Version: c.Version})
		}
	}
	l.chunks.plan.Report(l.nanos(), s.id, copies, m.Last)
	l.reply(q, &wire.Empty{})
	if m.Last && !s.told { // copies may have been made while it listed them
		l.follow(s, func() { l.toldAll(s) })
	}
}

// toldAll notes that all copies of a chunkserver are known.
func (l *loop) toldAll(s *chunkd) {
	if s.told {
		return
	}
	s.told = true
	l.slog.Info("chunkserver has reported its copies", "server", s.id, "addr", s.addr)
	l.waits.Wake(wait.For(wait.ServerBack))
	l.lost.Hurry() // it may have what the others lack
	l.retryReconciles()
}

// beat answers wire.Beat.
func (l *loop) beat(q *request, m *wire.Beat) {
	if s := l.serverOf(q); s != nil {
		s.beat = *m
		l.chunks.plan.Beat(l.nanos(), s.space())
		l.chunks.plan.SetQueued(s.id, m.Queue)
		l.chunks.disks.observe(s)
		l.reply(q, &wire.Empty{})
	}
}

// trouble answers wire.Trouble.
func (l *loop) trouble(q *request, m *wire.Trouble) {
	s := l.serverOf(q)
	if s == nil {
		return
	}
	if len(m.Lost) > 0 {
		l.slog.Warn("chunkserver has lost copies", "server", s.id, "addr", s.addr, "copies", len(m.Lost))
		l.chunks.plan.Lost(s.id, m.Lost)
	}
	if len(m.Damaged) > 0 {
		l.slog.Warn("chunkserver has damaged copies", "server", s.id, "addr", s.addr, "copies", len(m.Damaged))
		l.chunks.plan.Damaged(s.id, m.Damaged)
	}
	l.reply(q, &wire.Empty{})
}

// oldNotes answers wire.OldNotes: only a chunk that is being written has notes that count.
func (l *loop) oldNotes(q *request, m *wire.OldNotes) {
	if l.serverOf(q) == nil {
		return
	}
	reply := &wire.OldNotesReply{}
	for _, k := range m.Notes {
		info, ok := l.st.Chunk(k.Chunk)
		if !ok || k.Version < info.Version || info.Lease == 0 && k.Version == info.Version {
			reply.Notes = append(reply.Notes, k)
		}
	}
	l.reply(q, reply)
}
