package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/glimpse"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// A request that only looks at a file asks its writer, and is answered without R. It waits only for a W that was granted
// before it arrived: whatever the master knows afterwards was true at some moment since.

// looks has what the writers have said for which a request has waited; nil: the master's attributes will do.
type looks map[writerOfFile]*wire.Glimpsed

type writerOfFile struct {
	ino inode.Ino
	by  uint64
}

// maxTailReads bounds the wire.ReadTail that one mount has to serve at a time. Further readers acquire R.
const maxTailReads = 16

// writerOf returns a session besides that of q that holds W on an inode, or nil.
func (l *loop) writerOf(q *request, ino inode.Ino) *session {
	var few [1]caps.Holder
	if list := l.caps.Holders(few[:0], ino, sessionID(q.s), inode.W); len(list) > 0 {
		return l.sessions[list[0].Session]
	}
	return nil
}

// glimpsed is settled for a request that only shows the inode.
func (l *loop) glimpsed(q *request, ino inode.Ino) bool {
	if l.attr(ino).Kind != inode.File {
		return l.settled(q, ino)
	}
	w := l.waits.Group(q.again)
	l.look(q, w, ino)
	if l.trash.AwaitRestore(w, ino); !w.Waiting() {
		l.chunks.Recovery.AwaitSize(w, ino)
	}
	return !w.Waiting()
}

// pageGlimpsed is glimpsed for a page of a listing. One that is fetched ahead leaves other mounts their directories.
func (l *loop) pageGlimpsed(q *request, page []wire.DirEntry, m *wire.ReadDir) bool {
	w := l.waits.Group(q.again)
	for i := range page {
		if ino := page[i].Attr.Ino; !m.Ahead || !m.IfFree && l.attr(ino).Kind == inode.File {
			l.look(q, w, ino)
		}
	}
	if !w.Waiting() {
		for i := range page {
			l.chunks.Recovery.AwaitSize(w, page[i].Attr.Ino)
		}
	}
	return !w.Waiting()
}

// look makes w wait for the mounts that hold W on an inode, but for those that have shown it to q or came later.
func (l *loop) look(q *request, w *wait.Group, ino inode.Ino) {
	for _, h := range l.caps.WritersBefore(sessionID(q.s), ino, l.arrival(q)) {
		switch {
		case l.attr(ino).Kind != inode.File:
			l.caps.Revoke(w, h.Session, ino, h.Held&^inode.W)
		case q.looks[writerOfFile{ino, h.Session}] == nil:
			l.lookAtWriter(q, w, ino, l.sessions[h.Session])
		}
	}
}

// lookAtWriter is look for one writer of a file. If that shows nothing, it loses W.
func (l *loop) lookAtWriter(q *request, w *wait.Group, ino inode.Ino, s *session) {
	if q.looks == nil {
		q.looks = looks{}
	}
	done := w.Add()
	take := func(g *wire.Glimpsed) {
		if q.looks[writerOfFile{ino, s.id}] = g; g == nil && l.caps.Held(ino, s.id)&inode.W != 0 {
			l.caps.Revoke(w, s.id, ino, caps.All&^inode.W)
		}
		done()
	}
	m, _ := q.m.(*wire.GetAttr)
	sync := m != nil && m.Sync
	peeks := func() bool { // a silent mount may only be cut off: recovery would cost it a stream
		switch {
		case !s.gone() || s.state >= sessionClosing:
			return false
		case l.caps.Shares(s.id, ino): // it has committed all that it has synced
			l.later(func() { take(&wire.Glimpsed{Ino: ino}) })
		case sync:
			return false
		default:
			l.chunks.Recovery.Peek(ino, take)
		}
		return true
	}
	if peeks() {
		return
	}
	l.glimpses.Ask(s.id, ino, sync, func(g *wire.Glimpsed) {
		if g != nil || !peeks() {
			take(g)
		}
	})
}

// openBeside enters q's mount among the openers of a file that another mount writes. Then it needs no R to keep the
// file from being freed. Others cannot log a removal while the writer has W; its own changes are waited for.
func (l *loop) openBeside(q *request, ino inode.Ino) (opened, waits bool) {
	s, a := l.writerOf(q, ino), l.attr(ino)
	if s == nil || a.Kind != inode.File || a.Nlink == 0 || a.Flags&inode.Trashed != 0 {
		return false, false
	}
	if l.conflicts.MarkedBy(ino, s.id) {
		l.waits.Until(conflict.Unmarked(ino), q.again)
		return false, true
	}
	return l.caps.Open(q.s.id, ino), false
}

// show completes attributes with what their writers have said, while these hold W.
func (l *loop) show(q *request, a *inode.Attr) {
	if q.looks == nil {
		return
	}
	for _, h := range l.caps.Holders(nil, a.Ino, sessionID(q.s), inode.W) {
		switch g := q.looks[writerOfFile{a.Ino, h.Session}]; {
		case g == nil:
		case h.Held&inode.S != 0:
			glimpse.Merge(a, g)
		default:
			glimpse.Apply(a, g)
		}
	}
}

// sendGlimpses sends the questions that have gathered.
func (l *loop) sendGlimpses() {
	table := l.glimpses
	table.Send(func(id uint64, m *wire.Glimpse) glimpse.Reach {
		s := l.sessions[id]
		switch {
		case s == nil || s.gone():
			return glimpse.Never
		case s.conn == nil || s.conn.Err() != nil:
			return glimpse.Later
		case !s.conn.Has(wire.Release5):
			s.access().Shown()
			return glimpse.Never
		}
		conn, reply, ended := s.conn, new(wire.GlimpseReply), l.watchQuestion(s, m)
		l.callMount(s, m, reply, func(err error) {
			switch {
			case table != l.glimpses: // this master was deposed
			case err == nil:
				ended()
				table.Answered(id, m, reply.Files)
			case conn.Err() != nil:
				table.Lost(id, m)
			default:
				ended()
				table.Answered(id, m, nil)
			}
		})
		return glimpse.Sent
	})
}

// watchQuestion keeps a mount from leaving a question unanswered for ever. A sync may take long, so the mount gets a
// revocation at last, which has limits of its own.
func (l *loop) watchQuestion(s *session, m *wire.Glimpse) (ended func()) {
	if !m.Sync {
		s.access().AskedToShow(m.Inos[0])
		return s.access().Shown
	}
	table, ino := l.glimpses, m.Inos[0]
	return chunkHost{host{l}}.Timer(l.cfg.RecallLimit/4, func() {
		if table == l.glimpses && l.caps.Held(ino, s.id)&inode.W != 0 {
			l.caps.Revoke(nil, s.id, ino, caps.All&^inode.W)
		}
	})
}

// callMount sends a request to a connected mount, behind all replies to it. done runs on the loop.
func (l *loop) callMount(s *session, m, reply wire.Message, done func(error)) {
	answered := func() {}
	if look, ok := m.(*wire.Glimpse); !ok || look.Sync { // else the mount answers from memory, whatever a limit holds
		answered = l.throttle.Await(s.forThrottle())
	}
	l.startCall(s, m, reply, func(err error) {
		answered()
		done(err)
	})
}

// startCall is callMount for a request of which the throttle need not hear.
func (l *loop) startCall(s *session, m, reply wire.Message, done func(error)) {
	in, conn := l.in, s.conn
	l.inOrder(s, func() {
		conn.Start(m, nil, func(r *link.Reply) {
			err := r.Decode(reply)
			r.Free()
			in.post(func(*loop) { done(err) })
		})
	})
}

// readTail answers wire.ReadTail. The writer of a file that flags guard is not believed: it could make up the past.
func (l *loop) readTail(q *request, m *wire.ReadTail) {
	if l.overReadLimit(q, m.Ino) {
		return
	}
	l.load.CountRead()
	s := l.writerOf(q, m.Ino)
	if s == nil || s.conn == nil || !s.conn.Has(wire.Release5) || len(s.tailReads) == maxTailReads ||
		l.st.Extra(m.Ino)&inode.Guards != 0 || q.s.access().MayFetch(m.Ino) != nil {
		l.reply(q, &wire.TailReply{})
		return
	}
	s.tailReads, q.patience = append(s.tailReads, q), l.now.Add(l.cfg.RecallLimit/4)
	reply, table := new(wire.TailReply), l.glimpses
	l.callMount(s, m, reply, func(err error) {
		s.tailReads = slices.DeleteFunc(s.tailReads, func(other *request) bool { return other == q })
		switch {
		case q.over:
		case table != l.glimpses:
			l.refuse(q, notLeading)
		case err != nil || q.check() != nil || q.s.access().MayFetch(m.Ino) != nil:
			l.reply(q, &wire.TailReply{})
		default:
			l.throttle.Relayed(q.s.forThrottle(), len(reply.Bytes))
			l.reply(q, reply)
		}
	})
}

// endSlowTailReads has the readers acquire R that have waited too long for a writer.
func (l *loop) endSlowTailReads(s *session) {
	for _, q := range s.tailReads {
		if !q.over && l.now.After(q.patience) {
			l.reply(q, &wire.TailReply{})
		}
	}
}
