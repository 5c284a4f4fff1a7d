package master

import (
	"runtime/debug"
	"slices"
	"time"

	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A standby applies the changelog as it is committed, so that its tree is the
// leader's. Chunkservers tell it their copies as they tell the leader; it keeps
// the lists as they are and makes its placement of them when it begins to lead.
// Mounts keep a connection to it and ask who leads.

// standbyBeat answers wire.Beat on a standby.
func (l *loop) standbyBeat(q *request, m *wire.Beat) {
	if s := l.serverOf(q); s != nil {
		s.beat = *m
		l.reply(q, &wire.Empty{})
	}
}

// standbyTrouble answers wire.Trouble on a standby.
func (l *loop) standbyTrouble(q *request, m *wire.Trouble) {
	if s := l.serverOf(q); s != nil {
		for _, id := range m.Lost {
			delete(s.warm, id)
		}
		l.reply(q, &wire.Empty{})
	}
}

// followed notes when a standby has caught up: when it has applied what the leader
// had committed by its first word to this standby.
func (l *loop) followed() {
	if !l.behind || l.net == nil {
		return
	}
	if leader := l.log.Status().Leader; l.goal == 0 && leader != 0 {
		for _, b := range l.net.Beats() {
			if b.ID == leader {
				l.goal = b.Commit
			}
		}
	}
	if l.goal != 0 && l.index >= l.goal {
		l.caughtUp()
	}
}

// caughtUp ends the start of a master: what comes behind is new.
func (l *loop) caughtUp() {
	if l.behind {
		l.behind = false
		l.met.started("changelog", time.Since(l.opened))
		go debug.FreeOSMemory() // what reading image and changelog took is not needed again
	}
}

// standbyRegister takes a chunkserver in that the changelog knows. A new one has
// to be known to the leader first; it tries again.
func (l *loop) standbyRegister(q *request, m *wire.Register) {
	cluster, addr := l.st.Cluster(), l.announced(q.conn, m)
	known := slices.ContainsFunc(l.st.Servers(), func(s state.ServerInfo) bool {
		return s.ID == m.Server && s.Addr == addr && s.Labels == m.Labels
	})
	switch {
	case m.Server == 0 || m.Cluster != "" && cluster != "" && m.Cluster != cluster:
		l.refuse(q, status.Errorf(status.Invalid, "the disks belong to cluster %s, this is %s", m.Cluster, cluster))
		return
	case cluster == "" || !known:
		l.refuse(q, notLeading)
		return
	}
	l.unrivalled(q, m, func() { l.welcome(q, m) })
}

// standbyReport keeps what a chunkserver tells.
func (l *loop) standbyReport(q *request, m *wire.Report) {
	s := l.serverOf(q)
	if s == nil {
		return
	}
	for _, id := range m.Gone {
		delete(s.warm, id)
	}
	for _, c := range append(m.Copies, m.Raised...) {
		s.warm[c.Chunk] = c.Version
	}
	s.told = s.told || m.Last
	l.reply(q, &wire.Empty{})
}

// takeOverChunks begins to lead chunkservers: placement is made anew from the
// tree and from the lists of those that are connected. Each is told who leads,
// which fences it against the old leader, and tells what is new since its last
// report before it answers. Until then its list is not relied on.
func (l *loop) takeOverChunks() {
	warm := l.chunks.servers
	l.startChunks()
	for id, s := range warm {
		if s.conn == nil {
			continue
		}
		l.chunks.servers[id] = s
	}
	for _, s := range l.chunks.sortedServers() {
		l.takeOver(s)
	}
	for id := range l.maintained() {
		if s := warm[id]; s != nil && s.conn == nil && s.told {
			l.rememberAway(s)
		}
	}
	l.warmUp()
}

func (l *loop) takeOver(s *chunkd) {
	plan := l.chunks.plan
	s.addr = l.announced(s.conn, &s.reg) // the other voters may have been away when it came
	if err := plan.ServerUp(l.nanos(), s.space()); err != nil {
		l.slog.Warn("chunkserver cannot be taken over; it has to register again", "server", s.id, "addr", s.addr, "err", err)
		s.warm = nil
		s.conn.Close()
		return
	}
	plan.Warm(l.nanos(), s.id, s.warm)
	complete := s.told
	s.told, s.warm = false, nil
	l.chunks.disks.observe(s)
	conn := s.conn
	l.follow(s, func() {
		if complete {
			l.whenWarm(func() {
				if s.conn == conn {
					plan.Report(l.nanos(), s.id, nil, true)
					l.toldAll(s)
				}
			})
		}
	})
}

// follow tells a chunkserver who leads. It answers when the master has heard of all copies that it has; then comes f.
func (l *loop) follow(s *chunkd, f func()) {
	conn := s.conn
	l.order(s.id, l.cfg.OrderLimit, &wire.Lead{Epoch: l.epoch}, nil, func(err error) {
		switch {
		case s.conn != conn: // it has registered again
		case err != nil:
			l.slog.Warn("chunkserver does not follow; it has to register again", "server", s.id, "addr", s.addr, "err", err)
			conn.Close()
		default:
			f()
		}
	})
}

// warmSlice is how many copies of the lists one turn of the loop takes in.
const warmSlice = 4096

// warmUp takes in the lists, some in each turn of the loop.
func (l *loop) warmUp() {
	room := l.chunks
	var step func()
	step = func() {
		switch {
		case l.chunks != room:
		case room.plan.Warming(warmSlice):
			l.in.post(func(*loop) { step() }) // false: the loop has ended
		default:
			room.isWarm = true
			l.waits.Wake(wait.For(wait.ReportsLoaded))
		}
	}
	step()
}

// whenWarm runs f when all lists are taken in.
func (l *loop) whenWarm(f func()) {
	if l.chunks.isWarm {
		f()
		return
	}
	l.waits.Until(wait.For(wait.ReportsLoaded), f)
}

// maxAsking bounds the questions that wait; further ones are answered at once.
const maxAsking = 10_000

func (l *loop) whoReply() *wire.WhoReply {
	return &wire.WhoReply{Leads: l.helm.Ready(), Epoch: l.epoch, Masters: l.masters()}
}
