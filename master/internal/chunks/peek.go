package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Peek finds out what a silent writer has synced of a file, and leaves its leases as they are. done gets the attributes
// that recovery would leave, or nil if the copies that answer cannot tell.
func (r *Recovery) Peek(ino inode.Ino, done func(*wire.Glimpsed)) {
	a := r.attr(ino)
	g, known := &wire.Glimpsed{Ino: ino, Size: a.Size, Blocks: a.Blocks, Mtime: a.Mtime}, !r.replicas.searching()
	all := r.host.Waits().Group(func() {
		if !known {
			g = nil
		}
		done(g)
	})
	defer all.Add()()
	for _, k := range state.LeasesIn(r.host.State(), ino) {
		answered := all.Add()
		r.peekNote(k.ID, func(note wire.Note, enough bool) {
			if known = known && enough; note != (wire.Note{}) {
				g.Size, g.Mtime = max(g.Size, note.Size), max(g.Mtime, note.Mtime)
			}
			answered()
		})
	}
}

// peekNote asks the copies of a leased chunk for their notes.
func (r *Recovery) peekNote(id chunk.ID, done func(note wire.Note, enough bool)) {
	ask := func() {
		f, ok := r.facts(id)
		if !ok {
			done(wire.Note{}, false)
			return
		}
		broadcast(r.orders, f.Up, noteLimit, &wire.PeekNote{Epoch: f.Epoch, Chunk: id}, func(list notes) {
			old := slices.ContainsFunc(list, func(a reconcile.Answer[wire.NoteReply]) bool {
				return status.CodeOf(a.Err) == status.Unsupported
			})
			note, enough := reconcile.Peeked(f, doubtNoChunk(r.disks, list))
			done(note, enough && !old)
		})
	}
	if len(r.replicas.plan.LeaseSet(id)) == 0 { // an earlier leader has granted it
		r.orders.poll(ask)
		return
	}
	ask()
}
