package fileproto

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Glimpse answers a wire.Glimpse, which shows size and times to other mounts while this mount keeps W and its chunk
// leases. ok is false unless a program is writing the file, and has changed only its data. If ok is false the master
// revokes W, which costs little for a closed or idle file, and lets the other mounts cache it. A file
// whose next write waits for the line is not idle, although all its earlier ones may be committed.
func (f *Inode) Glimpse() (g wire.Glimpsed, ok bool) {
	p, d := f.owner.Presence(), f.data
	if !f.writing() || f.caps.Barred() || f.caps.Used(inode.W) || p.Closed || f.Async.Any() || d == nil {
		return g, false
	}
	// Blocks is an estimate until a Commit has counted the holes. Mounts that share W always have some, and wait for chunks.
	if !f.caps.Shared() && (!d.Pending() && !p.Paced || d.MayHoleAny()) {
		return g, false
	}
	sets, kill := d.Local()
	a := f.attr
	return wire.Glimpsed{Ino: f.ino, Size: a.Size, Blocks: a.Blocks, Mtime: a.Mtime, Ctime: a.Ctime}, *f.known && sets == 0 && !kill
}

// Synced fsyncs files for a wire.Glimpse with Sync, and lists the successes in the reply. For the other files the
// master revokes W, which also waits for their data.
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

// Shown returns the attributes to show while Ahead is true: the local ones, merged with the master's a if W is shared.
func (f *Inode) Shown(a *inode.Attr) inode.Attr {
	if f.caps.Shared() {
		return merged(*f.attr, a)
	}
	return *f.attr
}

// merged raises the size, blocks and times in own to the master's values in a, which include the other writers.
func merged(own inode.Attr, a *inode.Attr) inode.Attr {
	own.Size, own.Blocks = max(own.Size, a.Size), max(own.Blocks, a.Blocks)
	own.Mtime, own.Ctime = max(own.Mtime, a.Mtime), max(own.Ctime, a.Ctime)
	return own
}
