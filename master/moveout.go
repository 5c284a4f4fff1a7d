package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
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
//  3. dropOutside takes all that they still hold or have open there.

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
	return slices.ContainsFunc(s.barriers, func(b *barrier) bool { return b.covers(l, ino) })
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
	c.Defer(func() {
		for _, s := range sessions {
			s.barriers = slices.DeleteFunc(s.barriers, func(other *barrier) bool { return other == b })
		}
		l.waits.Wake(wait.For(wait.BarrierLifted))
	})
	if c.draining.IsZero() {
		c.draining = l.now
	}
	w := l.waits.Group(c.Retry)
	for _, s := range sessions {
		s.barriers = append(s.barriers, b)
		written := s.heldBelow(l, b, inode.W)
		if len(written) > 0 && l.now.Sub(c.draining) > l.cfg.RecallLimit {
			evictOverdue(l, s, written[0])
		}
		for _, ino := range written {
			l.revoke(w, s, ino, l.caps.Held(ino, s.id)&^inode.W)
		}
	}
	if w.Waiting() {
		return wait.ErrWaiting
	}
	return nil
}

// heldBelow lists the inodes behind a barrier on which s holds some of mask.
func (s *session) heldBelow(l *loop, b *barrier, mask inode.Rights) (list []inode.Ino) {
	if a, ok := l.st.Attr(b.top); ok && a.Kind != inode.Dir {
		if l.caps.Held(b.top, s.id)&mask != 0 {
			list = append(list, b.top)
		}
		return list
	}
	for ino, held := range l.caps.Of(s.id) {
		if held&mask != 0 && b.covers(l, ino) {
			list = append(list, ino)
		}
	}
	return list
}

// dropOutside takes from s all that it holds or has open at or below top, unless that is inside its root. The mount is
// told, but nobody waits for it: what it has cached was its own to read.
func (s *session) dropOutside(l *loop, top inode.Ino) {
	if !s.fenced() {
		return
	}
	b := &barrier{top: top}
	var items []wire.RecallItem
	for _, ino := range s.heldBelow(l, b, inode.R|inode.W|inode.D) {
		if !s.contains(l, ino) {
			l.seize(s, ino, 0)
			items = append(items, wire.RecallItem{Ino: ino})
		}
	}
	for ino := range s.open {
		if b.covers(l, ino) && !s.contains(l, ino) {
			delete(s.open, ino)
		}
	}
	conn := s.conn
	if conn == nil || len(items) == 0 { // it learns what it has kept when it connects
		return
	}
	l.later(func() { // behind the replies that have granted them
		l.send(func() {
			for part := range slices.Chunk(items, maxRevoked) {
				conn.Start(&wire.Recall{Items: part}, nil, (*link.Reply).Free)
			}
		})
	})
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

// find adds the sessions whose root contains d.from and not d.to, as the tree is now. mover is never one of them.
func (d *departure) find(l *loop, mover *session) {
	var from, to []inode.Ino
	for _, s := range l.sessions {
		if !s.fenced() || s == mover {
			continue
		}
		if from == nil {
			from, to = ancestors(l.st, d.from), ancestors(l.st, d.to)
			if mover.confined() { // d.to may be on its way to the changelog
				to = append(to, ancestors(l.st, mover.rule.Root)...)
			}
		}
		stays := slices.Contains(to, s.rule.Root) && !s.barred(l, d.to)
		if slices.Contains(from, s.rule.Root) && !stays && !slices.Contains(d.sessions, s) {
			d.sessions = append(d.sessions, s)
		}
	}
	slices.SortFunc(d.sessions, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
}

// ancestors lists a directory and those above it; for one in the trash, the directories whose trash it is in.
func ancestors(st *state.State, dir inode.Ino) (list []inode.Ino) {
	for ; dir != 0 && dir != inode.Root; dir = st.ParentOf(dir) {
		list = append(list, cmp.Or(st.Mirrors(dir), dir))
	}
	return list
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
		}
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
