package master

import (
	"cmp"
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
//  2. The change is logged. Their own changes behind the barrier wait for it (checkChange).
//  3. dropOutside takes the capabilities and locks that they still have there (sweep.go).
//
// The removal of a file's last name inside a root is such a change, too, if the file has another name outside.

// everywhere stands for all inodes in place of the top of a tree.
const everywhere inode.Ino = 0

// barrierPoll is how often a request that waits at a barrier is served again: its mount may have been sent a revocation
// whose answer waits for it.
const barrierPoll = 100 * time.Millisecond

// A barrier lasts for one attempt of its change.
type barrier struct {
	top inode.Ino
	of  *change
}

func (b *barrier) covers(l *loop, ino inode.Ino) bool {
	return b.top == everywhere || inTree(l.st, ino, b.top)
}

// barred reports whether s must not be granted W on ino.
func (s *session) barred(l *loop, ino inode.Ino) bool {
	if root := s.nextRoot(); root != 0 && !inTree(l.st, ino, root) && !l.holdsOrphan(s, ino) {
		return true
	}
	return slices.ContainsFunc(s.barriers, func(b *barrier) bool { return b.covers(l, ino) })
}

// raise puts sessions behind a barrier for the present attempt of its change.
func (b *barrier) raise(sessions ...*session) {
	for _, s := range sessions {
		s.barriers = append(s.barriers, b)
	}
	b.of.Defer(func() {
		for _, s := range sessions {
			s.barriers = slices.DeleteFunc(s.barriers, func(other *barrier) bool { return other == b })
		}
		b.of.loop.waits.Wake(wait.For(wait.BarrierLifted))
	})
}

// moves are the renames between directories that are logged and not yet applied. The tree does not show them.
type moves struct {
	into map[inode.Ino]int // their number, by the directory that they move to
	last *change           // nil: there are none
}

// add notes a rename that is about to be logged.
func (m *moves) add(c *change, ds departures) {
	if m.into == nil {
		m.into = map[inode.Ino]int{}
	}
	into := m.into
	for _, d := range ds {
		into[d.to]++
	}
	m.last = c
	c.Defer(func() {
		for _, d := range ds {
			if into[d.to]--; into[d.to] == 0 {
				delete(into, d.to)
			}
		}
		if m.last == c {
			m.last = nil
		}
		c.loop.waits.Wake(wait.For(wait.MoveApplied))
	})
}

// barUntil keeps s from W and from changes until a change is applied that was logged without regard to it. c may be nil.
func (s *session) barUntil(c *change) {
	if c != nil {
		(&barrier{top: everywhere, of: c}).raise(s)
	}
}

// behind reports whether one of the moves takes something behind a barrier.
func (m *moves) behind(l *loop, b *barrier) bool {
	for dir := range m.into {
		if b.covers(l, dir) {
			return true
		}
	}
	return false
}

// madeBarred is barred for a new inode. An async create is exempt: its mount has written already.
func (s *session) madeBarred(l *loop, m *wire.Make) bool {
	return s.barred(l, m.Parent) && (m.Time == 0 || l.caps.Held(m.Parent, s.id)&inode.W == 0)
}

// drainWriters is the last thing that a change's op does. It returns wait.ErrWaiting until the sessions hold W on
// nothing at or below top. One that still does after Config.RecallLimit is evicted.
func drainWriters(c *change, sessions []*session, top inode.Ino) error {
	if len(sessions) == 0 {
		return nil
	}
	l, b := c.loop, &barrier{top: top, of: c}
	b.raise(sessions...)
	if c.draining.IsZero() {
		c.draining = l.now
	}
	late := l.now.Sub(c.draining) > l.cfg.RecallLimit
	if !late && l.moves.behind(l, b) {
		l.waits.Until(wait.For(wait.MoveApplied), c.Retry)
		return wait.ErrWaiting
	}
	w, left := l.waits.Group(c.Retry), maxRevoked
	for _, s := range sessions {
		written := s.writtenBehind(l, b, max(left, 1))
		if left -= len(written); len(written) > 0 && late {
			evictOverdue(l, s, written[0])
		}
		for _, ino := range written {
			l.revoke(w, s, ino, l.caps.Held(ino, s.id)&^inode.W)
		}
	}
	switch {
	case w.Waiting():
	case left <= 0: // they were taken from sessions that are gone, which may hold more
		l.waits.UntilDeadline(wait.For(wait.Never), l.nanos(), c.Retry)
	default:
		return nil
	}
	return wait.ErrWaiting
}

// writtenBehind lists inodes behind a barrier on which s holds W, at most n.
func (s *session) writtenBehind(l *loop, b *barrier, n int) (list []inode.Ino) {
	if a, ok := l.st.Attr(b.top); ok && a.Kind != inode.Dir {
		if l.caps.Held(b.top, s.id)&inode.W != 0 {
			list = append(list, b.top)
		}
		return list
	}
	for ino := range l.caps.Written(s.id) {
		if b.covers(l, ino) {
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
	sessions []*session
}

// departures are those of one rename.
type departures []departure

// departuresOf makes the departures of a rename: none within a directory, two for an exchange.
func departuresOf(m *wire.Rename) departures {
	if m.Parent == m.NewParent {
		return nil
	}
	ds := departures{{name: m.Name, from: m.Parent, to: m.NewParent}}
	if m.Flags&wire.RenameExchange != 0 {
		ds = append(ds, departure{name: m.NewName, from: m.NewParent, to: m.Parent})
	}
	return ds
}

// find adds the sessions whose root contains d.from and not d.to, as the tree is now. For mover only an
// announced root counts.
func (d *departure) find(l *loop, mover *session) {
	var from, to []inode.Ino
	for _, s := range l.sessions {
		if !s.confined() || s == mover && s.nextRoot() == 0 {
			continue
		}
		if from == nil {
			from, to = state.Ancestors(l.st, d.from), state.Ancestors(l.st, d.to)
			if mover.confined() { // d.to may be on its way to the changelog
				to = append(to, state.Ancestors(l.st, mover.rule.Root)...)
			}
		}
		leaves := func(root inode.Ino) bool {
			return slices.Contains(from, root) && (!slices.Contains(to, root) || s.barred(l, d.to))
		}
		if (s != mover && leaves(s.rule.Root) || leaves(s.nextRoot())) && !slices.Contains(d.sessions, s) {
			d.sessions = append(d.sessions, s)
		}
	}
	slices.SortFunc(d.sessions, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
}

// drain is drainWriters for the change of a rename.
func (ds departures) drain(c *change) error {
	for i := range ds {
		d, l := &ds[i], c.loop
		d.find(l, c.s)
		if len(d.sessions) == 0 {
			continue
		}
		if ino, found := l.st.Lookup(d.from, d.name); found {
			if err := drainWriters(c, d.sessions, ino); err != nil {
				return err
			}
			if err := awaitVoided(l, ino, d.to, c.Retry); err != nil {
				return err
			}
		}
	}
	if len(ds) > 0 {
		c.loop.moves.add(c, ds)
	}
	return nil
}

// drop is dropOutside after a rename. It looks for sessions again: earlier entries may have moved the directories.
func (ds departures) drop(l *loop, mover *session, res *state.Result) {
	for i, ino := range []inode.Ino{res.Ino, res.Gone}[:len(ds)] {
		if ds[i].find(l, mover); ino != 0 {
			dropOutsideAll(l, ds[i].sessions, ino)
		}
	}
}

// dropOutsideAll is dropOutside for several sessions. If top is being restored it does so again when that is complete.
func dropOutsideAll(l *loop, sessions []*session, top inode.Ino) {
	if len(sessions) == 0 {
		return
	}
	for _, s := range sessions {
		s.dropOutside(l, top)
	}
	l.trash.AwaitRestore(l.waits.Group(func() { dropOutsideAll(l, sessions, top) }), top)
}

// drainUnlinker is drainWriters for a change by which a session takes a name from a file that also has one outside its
// root. Other sessions have given W back like any capability. An async change is exempt, since the answer to a
// revocation would wait for it: a mount makes it only if it has nothing to write.
//
// The tree does not show a link or a move to the outside that is logged and not yet applied. That has taken W from the
// session, so the tree is believed only while the session holds W.
func drainUnlinker(c *change, ino inode.Ino, async bool) error {
	l, s := c.loop, c.s
	if async || !s.fenced() || ino == 0 || l.attr(ino).Kind == inode.Dir {
		return nil
	}
	const mostNames = 64 // of more, to look at each would take longer than to drain
	if l.caps.Held(ino, s.id)&inode.W != 0 && l.attr(ino).Nlink <= mostNames {
		outside := false
		l.st.Names(ino, func(dir inode.Ino, _ string) { outside = outside || !inTree(l.st, dir, s.rule.Root) })
		if !outside {
			return nil
		}
	}
	return drainWriters(c, []*session{s}, ino)
}

// dropUnlinked takes a file that has lost a name, and has others, from the sessions in whose roots it has none. Only
// the session that has asked can still have capabilities.
func dropUnlinked(l *loop, asker *session, ino inode.Ino) {
	if a, ok := l.st.Attr(ino); ok && a.Nlink > 0 && a.Kind != inode.Dir {
		if asker.fenced() {
			asker.dropInode(l, ino)
		}
		endLocks(l, ino)
	}
}
