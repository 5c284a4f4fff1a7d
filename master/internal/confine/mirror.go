package confine

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var errOnlySnaps = status.Errorf(status.Perm, "the credential of a mirror only reads and keeps the snapshots of its "+
	"directory; for anything else add one without --mirror")

// Mirror reports whether s came with the credential of a mirror. Of the living tree it reaches only its root.
func (s *Session) Mirror() bool { return s.Confined() && s.rule.Mirror }

// KeepsSnaps reports whether a request is one of the changes that a mirror may ask for. Package snapkeeper holds it to
// its own snapshots and holds.
func (s *Session) KeepsSnaps(req wire.Message) bool {
	m, ok := req.(*wire.Admin)
	return ok && s.Mirror() && (m.What == wire.AskSnapCreate || m.What == wire.AskSnapHold || m.What == wire.AskSnapRemove)
}

// isForMirror reports whether a mirror may send a request. New kinds are closed to it.
func (s *Session) isForMirror(req wire.Message) bool {
	switch m := req.(type) {
	case *wire.Admin:
		return m.What == wire.AskSnapList || s.KeepsSnaps(m)
	case *wire.Lookup:
		return m.Parent.ReadOnly() || m.Name == inode.SnapDirName
	case *wire.Acquire:
		return m.Ino.ReadOnly()
	case *wire.ReadDir:
		return m.Ino.ReadOnly()
	case *wire.GetXattr:
		return m.Ino.ReadOnly()
	case *wire.ListXattr:
		return m.Ino.ReadOnly()
	case *wire.GetAttr, *wire.Readlink, *wire.Layout, *wire.NextChunk, *wire.VerifyStripe, *wire.ListDelta, *wire.LocateChunks,
		*wire.FirstChunks, *wire.Ping, *wire.Clock, *wire.Faults, *wire.Addresses, *wire.KnowsNotes,
		*wire.Activity, *wire.Release, *wire.SessionClose:
		return true
	}
	return false
}
