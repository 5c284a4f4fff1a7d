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
	if !f.writing() || f.caps.Barred() || f.caps.Used(inode.W) || p.Closed || p.Async || d == nil {
		return g, false
	}
	// Blocks is an estimate until a Commit has counted the holes. Mounts that share W always have some, and wait for chunks.
	if !f.caps.Shared() && (!d.Pending() || d.MayHoleAny()) {
		return g, false
	}
	sets, kill := d.Local()
	a := f.attr
	return wire.Glimpsed{Ino: f.ino, Size: a.Size, Blocks: a.Blocks, Mtime: a.Mtime, Ctime: a.Ctime}, *f.known && sets == 0 && !kill
}

// Synced answers a wire.Glimpse with Sync. After a failure the master revokes W, which waits for the data in any case.
func (m *Mount) Synced(files []*Inode) *wire.GlimpseReply {
	reply := &wire.GlimpseReply{}
	for _, f := range files {
		f.owner.Lock()
		if f.holdsW() && f.Fsync(m.Life, false) == nil {
			reply.Files = append(reply.Files, wire.Glimpsed{Ino: f.ino})
		}
		f.owner.Unlock()
	}
	return reply
}

// Shown returns the attributes of a reply with what has been written here, if Ahead.
func (f *Inode) Shown(a *inode.Attr) inode.Attr {
	if f.caps.Shared() {
		return merged(*f.attr, a)
	}
	return *f.attr
}

// merged raises the size and times of one writer to what the master has of the others.
func merged(own inode.Attr, a *inode.Attr) inode.Attr {
	own.Size, own.Blocks = max(own.Size, a.Size), max(own.Blocks, a.Blocks)
	own.Mtime, own.Ctime = max(own.Mtime, a.Mtime), max(own.Ctime, a.Ctime)
	return own
}
