package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// mirrorGate keeps the living tree of a mirror from all but its receiver. For others the names in its root lead into
// the newest snapshot, so only old handles and hard links reach that tree. It serves one term.
//
// Work that finds its own way into a mirror checks for itself: treeWalk, clones, snapshots and the trash.
type mirrorGate struct {
	l       *loop
	closing []inode.Ino // whose state.SetMirror is on its way through the changelog
}

var (
	errBelowMirror = status.Errorf(status.Invalid, "the directory is inside a mirror; name that of the mirror, or one above")
	errOldMount    = status.Errorf(status.Access, "this directory is a mirror, which mounts of 0.3.0 and earlier cannot show")
)

func (g *mirrorGate) mirrors() state.Mirrors { return state.MirrorsOf(g.l.st) }

// logging is told of each op that this leader logs. No change may follow the one that closes its directory.
func (g *mirrorGate) logging(c *change, op state.Op) {
	if set, ok := op.(*state.SetMirror); ok && !g.mirrors().Is(set.Own.Root) {
		g.closing = append(g.closing, set.Own.Root)
		c.Defer(func() {
			i := slices.Index(g.closing, set.Own.Root)
			g.closing = slices.Delete(g.closing, i, i+1)
		})
	}
}

// applied revokes what mounts have cached of the root of a mirror that shows something else now. The keeper revokes
// all below it when it is closed, and before each attempt.
func (g *mirrorGate) applied(op state.Op, res *state.Result) {
	var root inode.Ino
	switch op := op.(type) {
	case *state.PromoteMirror:
		root = op.Root
	case *state.CommitReceipt:
		root = op.Root
	case *state.ClaimMirror:
		root = op.Root
	}
	if root != 0 && res.Code == status.OK {
		g.l.caps.RevokeOthers(nil, 0, root, caps.All)
	}
}

// whenShown calls f once the mounts have answered those revocations.
func (g *mirrorGate) whenShown(root inode.Ino, f func()) {
	l, w := g.l, g.l.waits.Group(f)
	for _, h := range l.caps.Holders(nil, root, 0, caps.All) {
		if l.caps.Revoking(root, h.Session) {
			l.caps.Revoke(w, h.Session, root, 0)
		}
	}
	if !w.Waiting() {
		f()
	}
}

// foreignMirror returns the mirror that has a living inode, unless s is its receiver; else 0. A tool has no session.
func (s *session) foreignMirror(st *state.State, ino inode.Ino) inode.Ino {
	mirrors := state.MirrorsOf(st)
	if root := mirrors.Over(ino); root != 0 && (s == nil || mirrors.Receiver(root) != s.id) {
		return root
	}
	return 0
}

// shownDir returns the inode whose names and extended attributes s sees in place of those of ino. Before the first
// snapshot of a mirror that does not exist.
func (s *session) shownDir(st *state.State, ino inode.Ino) inode.Ino {
	if mirrors := state.MirrorsOf(st); mirrors.Is(ino) && s.foreignMirror(st, ino) != 0 {
		return ino.In(mirrors.Newest(ino))
	}
	return state.SnapsOf(st).ShownDir(ino)
}

// showMirror gives the root of a mirror the attributes that it has in the snapshot that it shows.
func showMirror(st *state.State, a *inode.Attr) {
	dir := (*session)(nil).shownDir(st, a.Ino)
	if dir == a.Ino {
		return
	}
	shown, ok := st.Attr(dir)
	if !ok {
		a.Size, a.Nlink, a.Flags = 0, 2, a.Flags|inode.MirrorRoot
		return
	}
	shown.Ino, shown.Gen, shown.Goal, shown.Class, shown.Trash = a.Ino, a.Gen, a.Goal, a.Class, a.Trash
	shown.Flags |= a.Flags&inode.HasQuota | inode.MirrorRoot
	*a = shown
}

// mirrorRights returns the capabilities that mirrors let s have on a living inode. With none it cannot see it.
func (s *session) mirrorRights(st *state.State, ino inode.Ino) inode.Rights {
	root := s.foreignMirror(st, ino)
	switch root {
	case 0:
		return caps.All
	case ino:
		return inode.R | inode.D
	}
	whole := !state.MirrorsOf(st).Partial(root)
	if !whole { // no receiver changes a file that has a name outside
		st.Names(ino, func(dir inode.Ino, _ string) { whole = whole || !st.Within(dir, root) })
	}
	if a, _, _ := st.Permissions(ino); whole && a.Kind != inode.Dir {
		return inode.R
	}
	return 0
}

// hidesHistory reports whether a received name would stand in place of the snapshots of a mirror. Only those show it.
func hidesHistory(st *state.State, dir inode.Ino, name string) bool {
	return name == inode.SnapDirName && state.MirrorsOf(st).Is(dir)
}

// mayHaveSwitched reports whether a directory is or was a mirror. A mount that connects again may have missed the
// revocation that followed a commit or a promotion.
func mayHaveSwitched(st *state.State, dir inode.Ino) bool {
	return state.MirrorsOf(st).Is(dir) || slices.ContainsFunc(state.SnapsOf(st).OfRoot(dir), func(s state.Snap) bool {
		return s.Received || slices.Contains(s.Holds, state.SnapHold{Name: state.HoldWayBack, Admin: true})
	})
}

// check refuses a request that would change a mirror, or see a part of a delta. It runs each time the request is served,
// and before each change that it logs.
func (g *mirrorGate) check(q *request) error {
	if g == nil || !g.mirrors().Any() && len(g.closing) == 0 || q.s != nil && g.l.repeats(q) {
		return nil
	}
	st := g.l.st
	for _, ino := range changedInMirror(q) {
		if q.s.foreignMirror(st, ino) != 0 || slices.ContainsFunc(g.closing, func(dir inode.Ino) bool { return st.Within(ino, dir) }) {
			return state.ErrInMirror
		}
	}
	switch q.m.(type) {
	case *wire.Borrow, *wire.StatDir: // a write asks these before it is refused
		return nil
	}
	for _, ino := range q.row.confined.Inodes(q.m) {
		if err := g.checkSeen(q, ino); err != nil {
			return err
		}
	}
	return nil
}

func (g *mirrorGate) checkSeen(q *request, ino inode.Ino) error {
	st, lists := g.l.st, q.m.Kind() == wire.KindLookup || q.m.Kind() == wire.KindReadDir
	switch snap, _ := state.SnapsOf(st).Get(ino.Snap()); {
	case snap.Partial, state.SnapsOf(st).Covered(ino),
		q.s != nil && q.s.mirrorRights(st, ino) == 0 && g.l.caps.Held(ino, q.s.id)&inode.W == 0:
		return status.Errorf(status.Stale, "inode %d is in a mirror now; open it again by its path", ino)
	case lists && g.mirrors().Is(ino) && !q.s.peer.Has(wire.ReadOnlySnapshots):
		return errOldMount
	}
	return nil
}

// changedInMirror lists the inodes that a request may name only outside of mirrors. Those that need W get none there.
func changedInMirror(q *request) []inode.Ino {
	switch m := q.m.(type) {
	case *wire.Make, *wire.Remove, *wire.Link, *wire.Rename, *wire.SetAttr, *wire.SetXattr, *wire.RemoveXattr:
		return q.row.confined.Inodes(m)
	case *wire.Acquire:
		if !confine.AcquiresNoWrite(m) {
			return []inode.Ino{m.Ino}
		}
	case *wire.Admin:
		switch m.What {
		case wire.AskSetFlags, wire.AskCopyTree, wire.AskDropCopy, wire.AskShare, wire.AskDelete:
			return []inode.Ino{changedBy(m)}
		case wire.AskRepair, wire.AskSnapCreate, wire.AskCompare: // the last one plans a restore
			return q.row.confined.Inodes(m)
		}
	}
	return nil
}
