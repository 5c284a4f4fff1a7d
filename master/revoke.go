package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// maxRevoked bounds the items of one Recall message.
const maxRevoked = 4096

// revokeAll asks all sessions but s for those of their capabilities on ino that are in
// drop, and makes w wait for them. Sessions that are gone are not asked.
func (l *loop) revokeAll(w *wait.Group, s *session, ino inode.Ino, drop inode.Rights) {
	var few [4]caps.Holder
	for _, h := range l.caps.Holders(few[:0], ino, sessionID(s), drop) {
		l.revoke(w, l.sessions[h.Session], ino, h.Held&^drop)
	}
}

// revoke asks one session to keep no more than keep on ino. w may be nil.
func (l *loop) revoke(w *wait.Group, s *session, ino inode.Ino, keep inode.Rights) {
	if s.gone() {
		l.seize(s, ino, keep)
		return
	}
	if l.caps.Revoke(ino, s.id, keep, l.nanos(), w.Add()) {
		l.asked(ino)
	}
}

// revokeName tells all sessions but s that hold D on a directory that a name
// there is about to change. In a contended directory D is taken from them
// altogether: a revocation for each name would cost more than asking for a name again.
func (l *loop) revokeName(w *wait.Group, s *session, k pipeline.Name) {
	contended := l.contended.Changed(k.Dir, sessionID(s), l.nanos())
	var few [4]caps.Holder
	for _, h := range l.caps.Holders(few[:0], k.Dir, sessionID(s), inode.D) {
		switch holder := l.sessions[h.Session]; {
		case holder.gone():
			l.seize(holder, k.Dir, 0)
		case contended:
			l.revoke(w, holder, k.Dir, 0)
		case l.caps.RevokeName(k.Dir, k.Name, holder.id, l.nanos(), w.Add()):
			l.asked(k.Dir)
		}
	}
}

// asked notes that a session will be asked for something on ino.
func (l *loop) asked(ino inode.Ino) {
	l.met.recalls.Inc()
	l.waits.Wake(conflict.Unmarked(ino)) // an Acquire of the session that waits there is answered now
}

// sendRevocations sends what has gathered, when the loop has run out of other work.
func (l *loop) sendRevocations() {
	l.caps.Send(maxRevoked, l.nanos(), func(id uint64, list []*caps.Revocation) bool {
		s := l.sessions[id]
		if s.conn == nil {
			return false
		}
		m := &wire.Recall{Items: make([]wire.RecallItem, len(list))}
		for i, r := range list {
			m.Items[i] = wire.RecallItem{Ino: r.Ino, Keep: r.Keep, Names: r.Names}
		}
		conn, in := s.conn, l.in
		s.replies.flush(l.met, true)
		conn.Start(m, nil, func(reply *link.Reply) {
			var answer wire.RecallReply
			err := reply.Decode(&answer)
			reply.Free()
			in.post(func(l *loop) { l.revoked(s, conn, list, answer.Open, err) })
		})
		return true
	})
}

// revoked takes a mount's answer. A mount that answers with an error cannot be
// trusted to have given anything back: its connection is closed, and its capabilities
// go when its session expires.
func (l *loop) revoked(s *session, conn *link.Conn, list []*caps.Revocation, open []inode.Ino, err error) {
	if s.conn != conn {
		return // the session was taken up anew or is lost; both have dealt with its revocations
	}
	if err != nil {
		l.slog.Warn("a mount does not answer recalls", "session", s.id, "addr", s.addr, "err", err)
		conn.Close()
		return
	}
	s.seen = l.now
	if s.fenced() {
		open = slices.DeleteFunc(open, func(ino inode.Ino) bool { return !s.access().Reaches(ino) })
	}
	for _, r := range list {
		s.access().Answered(r.Ino)
		if l.caps.Held(r.Ino, s.id)&^r.Keep&inode.W != 0 {
			l.chunks.Recovery.StartFile(s.id, r.Ino, true) // leases that it has not given back
		}
		if r.Keep&inode.R == 0 {
			l.openers.remove(s, r.Ino)
		}
		l.caps.Answered(s.id, r)
	}
	for _, ino := range open {
		if l.caps.Held(ino, s.id)&inode.R == 0 {
			l.openers.add(s, ino)
		}
	}
}

// seize takes capabilities from a session that cannot be asked any more. What it may
// have had open counts as open; what it may have been writing is reconciled.
func (l *loop) seize(s *session, ino inode.Ino, keep inode.Rights) {
	had := l.caps.Held(ino, s.id)
	l.caps.Keep(ino, s.id, keep)
	if had&^keep&inode.R != 0 {
		l.openers.add(s, ino)
	}
	if had&^keep&inode.W != 0 {
		if !s.gone() || l.attr(ino).Kind == inode.File { // an expired session inherits no directory
			s.logLoss(l, nil, state.LostWrite)
		}
		l.chunks.Recovery.StartFile(s.id, ino, false)
	}
}

// grant gives s as much of want on ino as stands in nobody's way and tells what
// s holds then.
func (l *loop) grant(s *session, ino inode.Ino, want inode.Rights) inode.Rights {
	if l.caps.Revoking(ino, s.id) || l.conflicts.MarkedByOthers(ino, s.id) || l.inGrace() {
		return l.caps.Holds(ino, s.id)
	}
	if want&inode.W != 0 && (s.readOnly || !l.st.Exclusive(ino) || !s.access().MayWrite(ino) ||
		l.checkVersion(s, ino) != nil) {
		want &^= inode.W
	}
	if l.chunks.Recovery.Unread(ino) {
		if want &^= inode.W; l.chunks.Recovery.Sizeless(ino) {
			want &^= inode.R
		}
	}
	want = l.trash.Grantable(s.id, ino, want) & s.snapRights(l.st, ino)
	if got := l.caps.Grant(ino, s.id, want); got&inode.R != 0 {
		l.openers.remove(s, ino)
	}
	return l.caps.Held(ino, s.id)
}

// A mount that holds W on a directory answers changes of its names itself and
// tells them here a moment later: no other mount can see the directory, or have
// a name of it in its cache, before W was revoked and all changes have come.

// aloneAfter is how many changes in a row a mount must have made in a directory
// before others lose what they hold on it, so that the next can be made early.
const aloneAfter = 4

// grantAlone grants W (and R and D, without which it is of no use) on a
// directory that s has just changed, or is about to, when it is wanted and no other mount is
// interested. It tells what s holds on the directory.
func (l *loop) grantAlone(s *session, dir inode.Ino, want bool) inode.Rights {
	if !want || l.quota.Ungrantable(s.peer.Features(), dir) != 0 || l.barriers.Behind(dir) ||
		s.access().Barred(dir) || l.contended.Is(dir, l.nanos()) || l.caps.Held(dir, s.id)&inode.W != 0 {
		return l.caps.Holds(dir, s.id)
	}
	const all = inode.R | inode.D | inode.W
	if l.caps.Others(dir, s.id) != 0 {
		if l.contended.InRow(dir, s.id) >= aloneAfter {
			l.revokeAll(nil, s, dir, all)
		}
		return l.caps.Holds(dir, s.id)
	}
	return l.grant(s, dir, all)
}

// trim asks a session that holds too much for what it was granted longest ago. Nobody waits for it.
func (l *loop) trim(s *session) {
	if s.conn == nil {
		return
	}
	for _, ino := range l.caps.Surplus(s.id, l.cfg.RightsLimit, maxRevoked) {
		l.revoke(nil, s, ino, 0)
	}
}
