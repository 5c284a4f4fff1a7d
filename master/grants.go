package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Package grants grants and revokes capabilities. This file connects it to the loop, and to the mounts.

// grantHost is the loop as a grants.Host.
type grantHost struct{ host }

func (h grantHost) State() *state.State                { return h.l.st }
func (h grantHost) Recovery() grants.Recovery          { return namingRecovery{h.l.chunks.Recovery, h.l} }
func (h grantHost) Nanos() int64                       { return h.l.nanos() }
func (h grantHost) BehindBarrier(ino inode.Ino) bool   { return h.l.barriers.Behind(ino) }
func (h grantHost) MayHaveSwitched(dir inode.Ino) bool { return mayHaveSwitched(h.l.st, dir) }

// SummariesHold is false where a power cut may cost the last entries unnoticed.
func (h grantHost) SummariesHold() bool {
	return h.l.summariesHold() && h.l.cfg.Sync != journal.SyncQuorum
}

func (h grantHost) MarkedByOthers(ino inode.Ino, session uint64) bool {
	return h.l.conflicts.MarkedByOthers(ino, session)
}

func (h grantHost) TrashAllows(session uint64, ino inode.Ino, want inode.Rights) inode.Rights {
	return h.l.trash.Grantable(session, ino, want)
}

func (h grantHost) Asked(ino inode.Ino) {
	h.l.met.recalls.Inc()
	h.l.waits.Wake(conflict.Unmarked(ino)) // an Acquire of the session that waits there is answered now
}

// grantee is a session as a grants.Mount.
type grantee struct {
	l *loop
	s *session
}

func (g grantee) Gone() bool                 { return g.s.gone() }
func (g grantee) Unheard() bool              { return g.s.unheard }
func (g grantee) Seen() bool                 { return g.s.peer != nil }
func (g grantee) LogLostWrite()              { g.s.logLoss(g.l, nil, state.LostWrite) }
func (g grantee) Reaches(ino inode.Ino) bool { return g.s.access().Reaches(ino) }
func (g grantee) Barred(ino inode.Ino) bool  { return g.s.access().Barred(ino) }

func (g grantee) MayWrite(ino inode.Ino) bool {
	return !g.s.readOnly && g.s.access().MayWrite(ino) && g.l.mayRunAhead(g.s, ino)
}

func (g grantee) Unknown() bool {
	return g.s.state == sessionReturning || g.s.state == sessionClosing && !g.Seen()
}

func (g grantee) SnapRights(ino inode.Ino) inode.Rights { return g.s.snapRights(g.l.st, ino) }

func (g grantee) Claimable(ino inode.Ino, claimed inode.Rights) inode.Rights {
	return g.s.access().Claimable(ino, claimed)
}

func (g grantee) TooOld(ino inode.Ino) bool {
	return g.l.checkVersion(g.s, ino) != nil || g.l.quota.Ungrantable(featuresOf(g.s), ino) != 0
}

// keepsPages reports whether the release of a mount knows D on files.
func (l *loop) keepsPages(id uint64) bool { return l.sessions[id].conn.Has(wire.Release6) }

// sendRevocations sends what has gathered, when the loop has run out of other work.
func (l *loop) sendRevocations() {
	l.caps.Send(func(id uint64, list []*caps.Revocation) bool {
		s := l.sessions[id]
		if s.conn == nil {
			return false
		}
		if slices.ContainsFunc(list, ofChunk) {
			if list = l.recallChunks(s, list); len(list) == 0 {
				return true
			}
		}
		m := &wire.Recall{Items: make([]wire.RecallItem, len(list))}
		for i, r := range list {
			m.Items[i] = wire.RecallItem{Ino: r.Ino, Keep: r.Keep, Names: r.Names}
		}
		conn, answer := s.conn, new(wire.RecallReply)
		l.callMount(s, m, answer, func(err error) { l.revoked(s, conn, list, answer.Open, err) })
		return true
	})
}

// keepToBudget has a mount give capabilities back if it, or the table, has too many.
func (l *loop) keepToBudget(s *session) {
	l.caps.Trim(s.id, l.cfg.RightsLimit)
	conn, overrun := s.conn, l.caps.Overrun()
	if s.shedding == conn && !overrun {
		return
	}
	shed := l.caps.Shedding(s.id)
	switch {
	case shed == nil:
	case overrun || !conn.Has(wire.Release5):
		l.caps.Trim(s.id, l.caps.LenOf(s.id)-int(shed.Count))
	default:
		s.shedding = conn
		l.startCall(s, shed, &wire.Empty{}, func(error) {
			if s.shedding == conn {
				s.shedding = nil
			}
		})
	}
}

func ofChunk(r *caps.Revocation) bool { return r.Chunk != nil }

// recallChunks sends the revocations of chunks, and returns the others. Each has a message, and so an answer, of its own.
func (l *loop) recallChunks(s *session, list []*caps.Revocation) (others []*caps.Revocation) {
	conn := s.conn
	for i, r := range list {
		if r.Chunk == nil {
			others = append(others, r)
			continue
		}
		l.callMount(s, r.Chunk, &wire.Empty{}, func(err error) {
			l.revoked(s, conn, list[i:i+1], nil, err)
		})
	}
	return others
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
	l.caps.KeepPages(s.id, list, open) // also outside a credential's root, where the sweeper revokes it
	if s.fenced() {
		open = slices.DeleteFunc(open, func(ino inode.Ino) bool { return !s.access().Reaches(ino) })
	}
	for _, r := range list {
		s.access().Answered(r.Ino)
	}
	l.caps.Answered(s.id, list, open)
}
