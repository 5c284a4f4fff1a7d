package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// A sync need not wait for the master where the chunkservers keep what it would learn: size and time of
// writing go with the last write, as a note (wire.Note), and the master learns them with the next Commit.
// When this mount dies before, the master takes the greatest note under each lease that is open for true.
// So no such note is ever greater than what the file is: before size or time go back, the leases end whose
// notes say more (Outgrown).

// notes are those of one chunk, as long as the master may take them for true.
type notes struct {
	sent []wire.Note // that may be the newest on a disk, in ascending order
	kept wire.Note   // the greatest that is on the disks of all replicas
}

// leaveNotes passes the notes to the file when the chunk forgets a lease that the master may yet recover.
func (w *Chunk) leaveNotes() {
	w.f.found, w.notes = append(w.f.found, w.notes.sent...), notes{}
}

// wish is a note that is to go with the last write.
type wish struct {
	wire.Note
	copies int // that the chunk must have at least; 0: no notes
}

// covers says whether a note tells all that another one does.
func covers(have, want *wire.Note) bool { return have.Size >= want.Size && have.Mtime >= want.Mtime }

// plain says whether size and time of writing are all that the master has to learn, and the time was not set:
// it may have gone back behind what a Commit has told.
func (f *File) plain() bool { return !f.stranded && !f.hasSets() && !f.untold() }

// hasSets reports whether attributes that were set or cleared here wait for a Commit, or for its answer.
func (f *File) hasSets() bool {
	sets, kill := f.Local()
	return kill || sets != 0 || f.Intends()
}

// kept says whether all replicas of a chunk keep what the file is.
func (f *File) kept(is *wire.Note) bool {
	return slices.ContainsFunc(f.chunks, func(w *Chunk) bool { return w.Holds() && covers(&w.notes.kept, is) })
}

// Outgrown says whether there are notes that would undo a change, after which the file is as told, if this
// mount died. Those of chunks that are cut off by it don't count.
func (f *File) Outgrown(is wire.Note) bool {
	return slices.ContainsFunc(f.chunks, func(w *Chunk) bool {
		n := len(w.notes.sent)
		return n > 0 && uint64(w.index)*chunk.Size < is.Size && !covers(&is, &w.notes.sent[n-1])
	})
}

// Unnote gives up a note that is still to go with the last write: size or time of writing may be less than it
// says before it is there.
func (f *File) Unnote() { f.wish = wish{} }

// NotedTime is the greatest time of writing in a note. What is written later must not have an earlier one.
func (f *File) NotedTime() (mtime int64) {
	for _, w := range f.chunks {
		for _, n := range w.notes.sent {
			mtime = max(mtime, n.Mtime)
		}
	}
	return mtime
}

// Note has what the file is go with the last write, if the replicas can keep it for the master: copies is how
// many there must be, 0 if there is anything else that the master must learn. false: a Commit has to tell it.
func (f *File) Note(is wire.Note, copies int) bool {
	f.wish = wish{}
	if f.plain() && (f.kept(&is) || f.noting(&is)) {
		return true
	}
	w := f.unsafe()
	if w == nil || len(w.dirty) == 0 || !w.carries(&wish{is, copies}) {
		return false
	}
	f.wish = wish{is, copies}
	return true
}

// noting says whether a note is on its way that tells as much.
func (f *File) noting(is *wire.Note) bool {
	return slices.ContainsFunc(f.chunks, func(w *Chunk) bool {
		return slices.ContainsFunc(w.sent, func(e *Extent) bool { return e.state == inFlight && e.Note != nil && covers(e.Note, is) })
	})
}

// unsafe returns the chunk that has all that is not durable; nil: there are several, or none.
func (f *File) unsafe() (only *Chunk) {
	for _, w := range f.chunks {
		if w.reached(f.stamp, durable) {
			continue
		}
		if only != nil {
			return nil
		}
		only = w
	}
	return only
}

// carries says whether a note can go with the last of what the chunk has to send: all before it
// must reach each replica before, so that the size never covers bytes that are lost. Where the lease is
// still to be asked for, attach finds out.
func (w *Chunk) carries(n *wish) bool {
	f := w.f
	if n.copies == 0 || !f.plain() || n.Size < f.baseSize || n.Mtime < f.baseTime || f.Outgrown(n.Note) || w.unsound() {
		return false
	}
	if w.coding.seal != nil {
		return false
	}
	if w.Holds() && (w.loc.Valid < chunk.Size || w.told < chunk.Size || len(w.loc.Replicas) < n.copies) {
		return false
	}
	return !slices.ContainsFunc(w.sent, func(e *Extent) bool { return e.Chained && e.state == inFlight || e.kind >= trim }) &&
		!slices.ContainsFunc(w.dirty, func(e *Extent) bool { return e.kind != written || e.Len > FanOut })
}

// attach has the note that is wanted go with the last of a batch that is about to be sent.
func (w *Chunk) attach(batch []*Extent) {
	n, last := w.f.wish, batch[len(batch)-1]
	if n.copies == 0 || len(w.dirty) > 0 || w.f.unsafe() != w || !last.Sync || last.kind != written || !w.carries(&n) {
		return
	}
	w.f.wish = wish{}
	last.Note = &n.Note
	w.notes.sent = append(w.notes.sent, n.Note)
}

// unnoted takes the note from extents that go to a replica that knows none.
func (w *Chunk) unnoted(list []*Extent) {
	for _, e := range list {
		if e.Note != nil {
			w.notes.sent = slices.DeleteFunc(w.notes.sent, func(n wire.Note) bool { return n == *e.Note })
			e.Note = nil
		}
	}
}

// keep notes that all replicas have a note on disk.
func (n *notes) keep(k *wire.Note) {
	if covers(k, &n.kept) {
		n.kept = *k
		n.sent = slices.DeleteFunc(n.sent, func(o wire.Note) bool { return o != *k && covers(k, &o) })
	}
}
