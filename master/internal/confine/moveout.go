package confine

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Under W a mount answers operations before the master has seen them, so none of them may be refused later. A change
// that takes something away from confined sessions, such as a rename out of their root, therefore has three steps:
//
//  1. drainWriters raises a barrier, behind which they are granted no W, and revokes what they hold. A mount answers
//     when its queue is logged. That may have made directories with W, so there are rounds until one finds none.
//  2. The change is logged. Their own changes behind the barrier wait for it (CheckChange).
//  3. DropOutside takes the capabilities and locks that they still have there (sweep.go).
//
// The removal of a file's last name inside a root is such a change, too, if the file has another name outside.

// Everywhere stands for all inodes in place of the top of a tree.
const Everywhere inode.Ino = 0

// BarrierPoll is how often a request that waits at a barrier is served again: its mount may have been sent a revocation
// whose answer waits for it.
const BarrierPoll = 100 * time.Millisecond

// A barrier lasts for one attempt of its change.
type barrier struct {
	top inode.Ino
	of  attempt
}

func (b *barrier) covers(st *state.State, ino inode.Ino) bool { return Covers(st, b.top, ino) }

// Covers is InTree for a top that may be Everywhere.
func Covers(st *state.State, top, ino inode.Ino) bool {
	return top == Everywhere || InTree(st, ino, top)
}

// Barred reports whether s must not be granted W on ino.
func (s *Session) Barred(ino inode.Ino) bool {
	if !s.Confined() {
		return false
	}
	if root := s.nextRoot(); root != 0 && !InTree(s.m.st, ino, root) && !s.holdsOrphan(ino) {
		return true
	}
	return slices.ContainsFunc(s.barriers, func(b *barrier) bool { return b.covers(s.m.st, ino) })
}

// raise puts sessions behind a barrier for the present attempt of its change.
func (m *Manager) raise(b *barrier, sessions ...*Session) {
	m.roots = nil
	for _, s := range sessions {
		s.barriers = append(s.barriers, b)
	}
	b.of.Defer(func() {
		for _, s := range sessions {
			s.barriers = slices.DeleteFunc(s.barriers, func(other *barrier) bool { return other == b })
		}
		m.host.Waits().Wake(wait.For(wait.BarrierLifted))
	})
}

// moves are the renames between directories that are logged and not yet applied. The tree does not show them.
type moves struct {
	into map[inode.Ino]int // their number, by the directory that they move to
	last attempt           // nil: there are none
}

// addMove notes a rename that is about to be logged.
func (m *Manager) addMove(c attempt, ds Departures) {
	if m.moves.into == nil {
		m.moves.into = map[inode.Ino]int{}
	}
	into := m.moves.into
	for _, d := range ds {
		into[d.to]++
	}
	m.moves.last = c
	c.Defer(func() {
		for _, d := range ds {
			if into[d.to]--; into[d.to] == 0 {
				delete(into, d.to)
			}
		}
		if m.moves.last == c {
			m.moves.last = nil
		}
		m.host.Waits().Wake(wait.For(wait.MoveApplied))
	})
}

// barUntil keeps s from W and from changes until a change is applied that was logged without regard to it. c may be nil.
func (s *Session) barUntil(c attempt) {
	if c != nil {
		s.m.raise(&barrier{top: Everywhere, of: c}, s)
	}
}

// movesBehind reports whether one of the moves takes something behind a barrier.
func (m *Manager) movesBehind(b *barrier) bool {
	for dir := range m.moves.into {
		if b.covers(m.st, dir) {
			return true
		}
	}
	return false
}

// MadeBarred is Barred for a new inode. An async create is exempt: its mount has written already.
func (s *Session) MadeBarred(m *wire.Make) bool {
	return s.Barred(m.Parent) && (m.Time == 0 || s.m.caps.Held(m.Parent, s.id)&inode.W == 0)
}

// drainWriters is the last thing that a change's op does. It returns wait.ErrWaiting until the sessions hold W on
// nothing at or below top. One that is overdue is evicted.
func (m *Manager) drainWriters(c Change, sessions []*Session, top inode.Ino) error {
	if len(sessions) == 0 {
		return nil
	}
	b := &barrier{top: top, of: c}
	m.raise(b, sessions...)
	now := m.host.Now()
	late := now.Sub(c.DrainingSince(now)) > m.cfg.RecallLimit
	if !late && m.movesBehind(b) {
		m.host.Waits().Until(wait.For(wait.MoveApplied), c.Retry)
		return wait.ErrWaiting
	}
	w, left := m.host.Waits().Group(c.Retry), m.cfg.MaxRevoked
	for _, s := range sessions {
		written := s.writtenBehind(b, max(left, 1))
		if left -= len(written); len(written) > 0 && s.isOverdue(c.DrainingSince(now)) {
			s.evictOverdue(written[0])
		}
		for _, ino := range written {
			s.mount.Revoke(w, ino, m.caps.Held(ino, s.id)&^inode.W)
		}
	}
	switch {
	case w.Waiting():
	case left <= 0: // they were taken from sessions that are gone, which may hold more
		m.host.Waits().UntilDeadline(wait.For(wait.Never), m.host.Nanos(), c.Retry)
	default:
		return nil
	}
	return wait.ErrWaiting
}

// writtenBehind lists inodes behind a barrier on which s holds W, at most n.
func (s *Session) writtenBehind(b *barrier, n int) (list []inode.Ino) {
	if a, ok := s.m.st.Attr(b.top); ok && a.Kind != inode.Dir {
		if s.m.caps.Held(b.top, s.id)&inode.W != 0 {
			list = append(list, b.top)
		}
		return list
	}
	for ino := range s.m.caps.Written(s.id) {
		if b.covers(s.m.st, ino) {
			if list = append(list, ino); len(list) == n {
				break
			}
		}
	}
	return list
}

// departure is an inode that a rename takes to another directory, and the sessions whose root it leaves by that.
type departure struct {
	name     string
	from, to inode.Ino
	sessions []*Session
}

// Departures are those of one rename.
type Departures []departure

// DeparturesOf makes the departures of a rename: none within a directory, two for an exchange.
func DeparturesOf(m *wire.Rename) Departures {
	if m.Parent == m.NewParent {
		return nil
	}
	ds := Departures{{name: m.Name, from: m.Parent, to: m.NewParent}}
	if m.Flags&wire.RenameExchange != 0 {
		ds = append(ds, departure{name: m.NewName, from: m.NewParent, to: m.Parent})
	}
	return ds
}

// settledRoots has the roots of all sessions, and perhaps of ended ones. It is nil while a session is behind a barrier
// or has been told of another root.
func (m *Manager) settledRoots() map[inode.Ino]bool {
	if m.roots != nil {
		return m.roots
	}
	for _, s := range m.sessions {
		if len(s.barriers) > 0 || s.announced != nil && s.announced.root != s.rule.Root {
			return nil
		}
	}
	m.roots = map[inode.Ino]bool{}
	for _, s := range m.sessions {
		m.roots[s.rule.Root] = true
	}
	return m.roots
}

// staysInside reports, for most renames without a look at each session, that d certainly leaves no root.
func (m *Manager) staysInside(d *departure) bool {
	roots, to := m.settledRoots(), state.Ancestors(m.st, d.to)
	return roots != nil && !slices.ContainsFunc(state.Ancestors(m.st, d.from), func(dir inode.Ino) bool {
		return roots[dir] && !slices.Contains(to, dir)
	})
}

// find adds the sessions whose root contains d.from and not d.to, as the tree is now. For mover only an
// announced root counts.
func (m *Manager) find(d *departure, mover *Session) {
	if len(m.sessions) == 0 || m.staysInside(d) {
		return
	}
	var from, to []inode.Ino
	for _, s := range m.sessions {
		if s == mover && s.nextRoot() == 0 {
			continue
		}
		if from == nil {
			from, to = state.Ancestors(m.st, d.from), state.Ancestors(m.st, d.to)
			if mover.Confined() { // d.to may be on its way to the changelog
				to = append(to, state.Ancestors(m.st, mover.rule.Root)...)
			}
		}
		leaves := func(root inode.Ino) bool {
			return slices.Contains(from, root) && (!slices.Contains(to, root) || s.Barred(d.to))
		}
		if (s != mover && leaves(s.rule.Root) || leaves(s.nextRoot())) && !slices.Contains(d.sessions, s) {
			d.sessions = append(d.sessions, s)
		}
	}
	slices.SortFunc(d.sessions, byID)
}

// DrainRename is drainWriters for the change of a rename.
func (m *Manager) DrainRename(c Change, mover *Session, ds Departures) error {
	for i := range ds {
		d := &ds[i]
		m.find(d, mover)
		if len(d.sessions) == 0 {
			continue
		}
		if ino, found := m.st.Lookup(d.from, d.name); found {
			if err := m.drainWriters(c, d.sessions, ino); err != nil {
				return err
			}
			if err := m.host.AwaitVoided(ino, d.to, c.Retry); err != nil {
				return err
			}
		}
	}
	if len(ds) > 0 {
		m.addMove(c, ds)
	}
	return nil
}

// Renamed is DropOutside after a rename. It looks for sessions again: earlier entries may have moved the directories.
func (m *Manager) Renamed(mover *Session, ds Departures, res *state.Result) {
	for i, ino := range []inode.Ino{res.Ino, res.Gone}[:len(ds)] {
		if m.find(&ds[i], mover); ino != 0 {
			m.dropOutsideAll(ds[i].sessions, ino)
		}
	}
}

// dropOutsideAll is DropOutside for several sessions. If top is being restored it does so again when that is complete.
func (m *Manager) dropOutsideAll(sessions []*Session, top inode.Ino) {
	if len(sessions) == 0 {
		return
	}
	for _, s := range sessions {
		s.DropOutside(top)
	}
	m.host.AwaitRestore(m.host.Waits().Group(func() { m.dropOutsideAll(sessions, top) }), top)
}

// DrainUnlink is drainWriters for a change by which a session takes a name from a file that also has one outside its
// root. Other sessions have given W back like any capability. An async change is exempt, since the answer to a
// revocation would wait for it: a mount makes it only if it has nothing to write.
//
// The tree does not show a link or a move to the outside that is logged and not yet applied. That has taken W from the
// session, so the tree is believed only while the session holds W.
func (s *Session) DrainUnlink(c Change, ino inode.Ino, async bool) error {
	if async || !s.Fenced() || ino == 0 || s.m.attr(ino).Kind == inode.Dir {
		return nil
	}
	const mostNames = 64 // of more, to look at each would take longer than to drain
	if s.m.caps.Held(ino, s.id)&inode.W != 0 && s.m.attr(ino).Nlink <= mostNames {
		outside := false
		s.m.st.Names(ino, func(dir inode.Ino, _ string) { outside = outside || !InTree(s.m.st, dir, s.rule.Root) })
		if !outside {
			return nil
		}
	}
	return s.m.drainWriters(c, []*Session{s}, ino)
}

// Unlinked takes a file that has lost a name, and has others, from the sessions in whose roots it has none. Only
// the session that has asked can still have capabilities.
func (m *Manager) Unlinked(asker *Session, ino inode.Ino) {
	if a, ok := m.st.Attr(ino); ok && a.Nlink > 0 && a.Kind != inode.Dir {
		if asker.Fenced() {
			asker.dropInode(ino)
		}
		m.EndLocks(ino)
	}
}

// Restored follows a restore into a directory: entries may have left the trash of a root by it.
func (m *Manager) Restored(into inode.Ino) {
	for _, s := range m.sortedSessions() {
		if s.Fenced() && !s.contains(into) {
			s.DropOutside(into)
		}
	}
}
