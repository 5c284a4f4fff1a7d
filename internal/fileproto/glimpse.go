package fileproto

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Glimpse is the file for a wire.Glimpse: other mounts look at it while W and the leases stay. ok is false unless a
// program is writing it, and has changed nothing but its bytes. The master then revokes W, which costs little for a file
// that is closed or at rest, and lets the others cache it.
func (f *Inode) Glimpse() (g wire.Glimpsed, ok bool) {
	p, d := f.owner.Presence(), f.data
	if !f.MayFinish() || f.W() == WBarred || f.caps.Used(inode.W) || p.Closed || p.Async || d == nil || !d.Pending() {
		return g, false
	}
	if d.MayHoleAny() { // Blocks is an estimate until a Commit has counted the holes
		return g, false
	}
	sets, kill := d.Local()
	a := f.attr
	return wire.Glimpsed{Ino: f.ino, Size: a.Size, Blocks: a.Blocks, Mtime: a.Mtime, Ctime: a.Ctime}, *f.known && sets == 0 && !kill
}
