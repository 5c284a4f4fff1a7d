package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A successor is a new process of a mount that goes on with the session of a dead one. It takes the session up as after
// a lost connection, but knows nothing of the requests and revocations that were under way.

// fencePredecessor keeps the dead process's requests out of the changelog. It reports whether q has to wait for those
// that are on their way there.
func (s *session) fencePredecessor(l *loop, q *request, m *wire.SessionOpen) (waits bool) {
	if q.process != 0 {
		return false
	}
	s.process++
	q.process, s.try, s.seen = s.process, m.Try, l.now
	if old := s.conn; old != nil {
		l.detach(old)
		old.Close()
	}
	if len(s.pending) == 0 {
		return false
	}
	l.log1(&state.Commit{}, func(_ state.Result, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		q.again()
	})
	return true
}

// checkProcess refuses a request that has waited while its process was replaced.
func (q *request) checkProcess() error {
	if q.s != nil && q.process != q.s.process {
		return status.Errorf(status.Closed, "another process has taken session %d over", q.s.id)
	}
	return nil
}

// welcomeSuccessor completes and sends the reply to its SessionOpen.
func (s *session) welcomeSuccessor(l *loop, q *request, reply *wire.SessionReply) {
	if replays := func(h wire.Held) bool { return h.Rights&inode.W != 0 }; !slices.ContainsFunc(reply.Kept, replays) {
		l.quota.EndSession(s.id)
	}
	reply.Reserved = state.ReservedFor(l.st, s.id)
	l.reply(q, reply)
}
