package master

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Mounts read snapshots with the ordinary requests, and cache what is in them under R and D. Only the name .snapshot
// and the names in it are made here. No mount caches those, so they come and go without a revocation.

// showsSnapDir reports whether a directory has a .snapshot for s, unless a real one hides it. A tool has no session.
func (s *session) showsSnapDir(st *state.State, dir inode.Ino) bool {
	if s != nil && !s.peer.Has(wire.ReadOnlySnapshots) || dir.ReadOnly() || st.InTrash(dir) {
		return false
	}
	return slices.ContainsFunc(append(state.Ancestors(st, dir), inode.Root), state.SnapsOf(st).IsRoot)
}

// lookupSnap finds a .snapshot, or a name in one.
func (s *session) lookupSnap(st *state.State, dir inode.Ino, name string) (inode.Ino, bool) {
	if name == inode.SnapDirName && s.showsSnapDir(st, dir) {
		return dir.SnapDir(), true
	}
	if snaps := state.SnapsOf(st); dir.IsSnapDir() {
		for _, snap := range snaps.Having(snaps.Origin(dir)) {
			if snap.Name == name && s.access().Reaches(dir.In(snap.ID)) {
				return dir.In(snap.ID), true
			}
		}
	}
	return 0, false
}

// readDir is State.ReadDir that also lists a .snapshot. Of snapshots with equal names that has the oldest.
func (s *session) readDir(st *state.State, dir inode.Ino, cookie uint64, fn func(string, uint64, inode.Ino) bool) bool {
	if !dir.IsSnapDir() {
		shown := s.shownDir(st, dir)
		return st.ReadDir(shown, cookie, 0, fn) || shown != dir
	}
	snaps, taken := state.SnapsOf(st), map[string]bool{}
	for _, snap := range snaps.Having(snaps.Origin(dir)) {
		if taken[snap.Name] || !s.access().Reaches(dir.In(snap.ID)) {
			continue
		}
		taken[snap.Name] = true
		if uint64(snap.ID) > cookie && !fn(snap.Name, uint64(snap.ID), dir.In(snap.ID)) {
			break
		}
	}
	return snaps.Origin(dir) != 0
}

// shownParent is what ".." of a directory means to s. It leads neither out of the mount's trash nor out of a credential's
// root.
func (s *session) shownParent(st *state.State, dir inode.Ino) inode.Ino {
	switch {
	case s.fenced() && (dir == s.rule().Root || st.Mirrors(dir) == s.rule().Root):
		return s.rule().Root
	case s != nil && st.Mirrors(dir) == s.root:
		return s.root
	}
	return s.parentOf(st, dir)
}

// parentOf is State.ParentOf for a mount whose root may lie below that of a snapshot.
func (s *session) parentOf(st *state.State, dir inode.Ino) inode.Ino {
	parent := st.ParentOf(dir)
	if id := dir.Snap(); id != 0 && (dir == s.root.In(id) || !s.access().Reaches(parent)) {
		return state.SnapsOf(st).Origin(dir).SnapDir()
	}
	return parent
}

// snapRights returns the capabilities that snapshots let s have on an inode. Under W on an empty root, a mount that
// does not know inode.SnapRoot would answer its removal, which the state refuses.
func (s *session) snapRights(st *state.State, ino inode.Ino) inode.Rights {
	switch {
	case s.access().Mirror() && !ino.ReadOnly(): // no writer is to wait for another site
		return 0
	case ino.IsSnapDir():
		return inode.R
	case ino.ReadOnly(), s.peer != nil && !s.peer.Has(wire.ReadOnlySnapshots) && state.SnapsOf(st).IsRoot(ino):
		return (inode.R | inode.D) & s.mirrorRights(st, ino)
	}
	return s.mirrorRights(st, ino)
}

// flagSnapRoot sets inode.SnapRoot.
func flagSnapRoot(st *state.State, a *inode.Attr) {
	if a.Kind != inode.Dir {
		return
	}
	snaps := state.SnapsOf(st)
	if snap, ok := snaps.Get(a.Ino.Snap()); ok && a.Ino == snap.Root.In(snap.ID) || snaps.IsRoot(a.Ino) {
		a.Flags |= inode.SnapRoot
	}
}

var errInSnap = status.Errorf(status.ReadOnly, "a snapshot cannot be changed, nor can a mirror; restore or copy what you need from it")

// changesSnap reports whether a request would change something in a snapshot. Those that need W get none there.
func changesSnap(req wire.Message) bool {
	switch m := req.(type) {
	case *wire.Make:
		return m.Parent.ReadOnly()
	case *wire.Remove:
		return m.Parent.ReadOnly()
	case *wire.Link:
		return m.Parent.ReadOnly() || m.Ino.ReadOnly()
	case *wire.Rename:
		return m.Parent.ReadOnly() || m.NewParent.ReadOnly()
	case *wire.Acquire:
		return m.Ino.ReadOnly() && m.Rights&inode.W != 0
	case *wire.SetAttr:
		return m.Ino.ReadOnly()
	case *wire.Hold:
		return m.Ino.ReadOnly()
	case *wire.SetXattr:
		return m.Ino.ReadOnly()
	case *wire.RemoveXattr:
		return m.Ino.ReadOnly()
	case *wire.Admin:
		return changedBy(m).ReadOnly()
	}
	return false
}

// changedBy returns the inode that a tool wants to change. A repair may change a snapshot, and is left out.
func changedBy(m *wire.Admin) inode.Ino {
	switch m.What {
	case wire.AskSetGoal, wire.AskSet, wire.AskSetFlags, wire.AskSetClass, wire.AskSetArchive:
		return inode.Ino(peekArgs[wire.GoalArgs](m).Ino)
	case wire.AskSetQuota:
		return inode.Ino(peekArgs[wire.QuotaArgs](m).Ino)
	case wire.AskCopyTree:
		return inode.Ino(peekArgs[wire.CopyArgs](m).Parent)
	case wire.AskDropCopy:
		return inode.Ino(peekArgs[wire.DropArgs](m).Parent)
	case wire.AskDelete:
		args := peekArgs[wire.FindArgs](m)
		return inode.Ino(cmp.Or(args.Parent, args.Ino))
	case wire.AskShare:
		return inode.Ino(peekArgs[wire.ShareArgs](m).To)
	case wire.AskTrashRestore, wire.AskTrashRestoreSome, wire.AskTrashPurge, wire.AskTrashPurgeSome:
		return inode.Ino(peekArgs[wire.TrashWorkArgs](m).Ino)
	}
	return 0
}

func peekArgs[Args any](m *wire.Admin) (args Args) {
	_ = decodeArgs(m.Args, &args) // the handler says what is wrong with them
	return args
}

func (l *loop) locateChunks(q *request, m *wire.LocateChunks) {
	l.load.CountRead()
	mount, reply := mountOf(q.s, q.conn), &wire.Located{Away: l.chunks.Servers.Missing()}
	for _, k := range m.Chunks {
		if _, ok := l.st.Attr(k.Ino); !ok || k.Ino.Snap() == 0 {
			l.refuse(q, status.Errorf(status.Stale, "inode %d is in no snapshot, or that has been removed", k.Ino))
			return
		}
		if id, open := l.chunks.Recovery.Undecided(k.Ino, k.Index, 1); open {
			l.chunks.Recovery.Then(id, q.again)
			return
		}
		reply.Locs = append(reply.Locs, l.chunks.Replicas.SignedLoc(mount, k))
	}
	if m.Named && len(m.Chunks) > 0 {
		snaps, ino := state.SnapsOf(l.st), m.Chunks[0].Ino
		if snap, _ := snaps.Get(ino.Snap()); q.s.access().Reaches(snap.Root) && q.s.access().Reaches(snap.Root.In(snap.ID)) {
			reply.Path = snaps.ShowPath(ino)
		}
	}
	l.reply(q, reply)
}
