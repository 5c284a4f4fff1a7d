package master

import (
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// checkOvertaken refuses an async metadata operation from before its session expired, if it would remove, move,
// replace or set the attributes of an inode that another mount has made or changed since.
func (c *change) checkOvertaken() error {
	if c.s == nil || c.q == nil || state.OutageOf(c.loop.st, c.s.id).Expired == 0 {
		return nil
	}
	l := c.loop
	made, targets, meant := asyncTargets(l.st, c.q.m)
	overtaken := c.s.overtakenSince(l, state.AsyncOp{Seq: c.once.Seq, Time: made})
	if overtaken == nil {
		return nil
	}
	for _, ino := range targets {
		if l.conflicts.LoggedByOthers(ino, c.s.id) {
			return l.awaitApplied(c, ino)
		}
	}
	if !meant || slices.ContainsFunc(targets[:], overtaken) {
		return status.Errorf(status.Exists, "another mount has changed the file while this one was cut off")
	}
	return nil
}

// changedSince reports whether another mount has changed the file of an Acquire, and its bytes, since this mount lost W.
// An ended session whose outage is not known counts as overtaken.
func (s *session) changedSince(l *loop, m *wire.Acquire) (overtaken, written bool) {
	op := state.AsyncOp{Seq: math.MaxUint64, Time: m.Changed}
	id, test := s.id, s.overtakenSince(l, op)
	if m.Ended != 0 {
		id, test = m.Ended, state.OvertakenSince(l.st, m.Ended, op)
	}
	if test == nil {
		return m.Ended != 0, false
	}
	return test(m.Ino), state.WrittenSince(l.st, id, op, m.Ino)
}

// overtakenSince returns the test of whether others have changed an inode after the session made op and then expired.
// It returns nil if op has no time, or if the session has not expired since.
func (s *session) overtakenSince(l *loop, op state.AsyncOp) func(inode.Ino) bool {
	if op.Time == 0 {
		return nil
	}
	if state.HasOutages(l.st, s.id) {
		return state.OvertakenSince(l.st, s.id, op)
	}
	expired := state.OutageOf(l.st, s.id).Expired // under a master of 0.6.0 or earlier, which keeps no versions
	if expired < op.Time {
		return nil
	}
	return func(ino inode.Ino) bool {
		if s.unchanged[ino] != expired && l.attr(ino).Ctime > expired {
			return true
		}
		s.unchanged[ino] = expired // the mount's own operations are about to raise the ctime
		return false
	}
}

// asyncTargets returns when a request was made, or 0 if it is not an async operation that can undo another change, and
// the inodes that it would remove, move or change. meant is false if it would take a name from another inode than the
// mount thinks, as it may after the refusal of an earlier operation.
func asyncTargets(st *state.State, req wire.Message) (made int64, inos [2]inode.Ino, meant bool) {
	switch m := req.(type) {
	case *wire.Remove:
		gone, _ := st.Lookup(m.Parent, m.Name)
		return m.Time, [2]inode.Ino{gone}, gone == 0 || gone == m.Ino
	case *wire.Rename:
		moved, _ := st.Lookup(m.Parent, m.Name)
		gone, _ := st.Lookup(m.NewParent, m.NewName)
		return m.Time, [2]inode.Ino{moved, gone}, (gone == 0 || gone == m.Ino) && (m.Moved == 0 || moved == 0 || moved == m.Moved)
	case *wire.SetAttr:
		made, inos[0] = m.Time, m.Ino
	case *wire.SetXattr:
		made, inos[0] = m.Queued, m.Ino
	case *wire.RemoveXattr:
		made, inos[0] = m.Queued, m.Ino
	}
	return made, inos, true
}
