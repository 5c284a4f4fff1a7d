package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// LostW notes that W was lost and with it every lease. Unwritten data stays, and
// is written if W can be had again before anybody else changed the file. Chunks
// that hold what is no longer here are remembered: the master may have thought
// that they were never written.
func (f *File) LostW() {
	f.losses++
	f.holes, f.wish = holes{}, wish{}
	untold := f.untold()
	for _, w := range f.chunks {
		w.leaveNotes()
		w.lose()
		if w.Idle() {
			f.forgetChunk(w.index)
		}
	}
	if f.news != none || f.sets != 0 || untold || len(f.chunks) > 0 {
		f.stranded = true
		f.say(Queue)
	}
	f.say(Wake)
}

// leftChunk is a chunk that was written under a lost lease.
type leftChunk struct {
	id      chunk.ID
	overlay bool // it was made over a stripe, which stays when the master frees it
}

// leaveBehind remembers a chunk whose lease goes without the master's word that it was written: see Left. A stripe that
// was sealed needs no such word.
func (w *Chunk) leaveBehind() {
	if !w.Holds() || w.use != solid {
		return
	}
	if w.f.left == nil {
		w.f.left = make(map[uint32]leftChunk)
	}
	w.f.left[w.index] = leftChunk{w.loc.Chunk, w.fresh && w.loc.Stripe != nil}
}

// LostLock notes, behind LostW, that an advisory lock on the file was lost. Stranded data is given up: the next holder
// of the lock may have read the file without it.
func (f *File) LostLock() { f.unlocked = f.stranded && !f.Secured() }

// Overwritten notes, ahead of RegainedW, that another mount has written the file since W was lost. Size and mtime need
// not show that.
func (f *File) Overwritten() { f.overwritten = true }

// Stranded says whether W was lost with unwritten data, which can only be written when it comes back.
func (f *File) Stranded() bool { return f.stranded }

// Young says whether there are chunks that were made under the leases held here. The copies may be the only ones who
// know that such a chunk was written: a master that ended the session before the first byte came has freed it.
func (f *File) Young() bool {
	return slices.ContainsFunc(f.chunks, func(w *Chunk) bool { return w.fresh && w.Holds() })
}

// Left returns the chunks that must still be there when W comes back: they were written under lost
// leases. A chunk that nobody has written to yet when the master looks is freed with its lease; a write
// on its way then arrives too late, at copies that belong to nothing.
func (f *File) Left() map[uint32]chunk.ID {
	ids := make(map[uint32]chunk.ID, len(f.left))
	for index, k := range f.left {
		if !f.retainsAll(index) {
			ids[index] = k.id
		}
	}
	return ids
}

// Survives reports whether what the master has at loc.Index is the chunk of Left, or a stripe that was made of it
// since. A new overlay that was folded into its stripe cannot be told from one that was freed.
func (f *File) Survives(loc wire.ChunkLoc) bool {
	k, ok := f.left[loc.Index]
	return !ok || loc.Chunk == k.id || loc.Stripe != nil && !k.overlay
}

// RegainedW decides about stranded data when W is here again: if nobody has changed the file in
// between, it is written after all; else it is given up, and the file is as the master says. there:
// the chunks of Left are.
func (f *File) RegainedW(size uint64, mtime int64, there bool) (kept bool) {
	why := ""
	if slices.ContainsFunc(f.found, f.explains(size, mtime)) { // it is this mount that has changed it
		f.knows(size, mtime)
	}
	switch {
	case size != f.baseSize || mtime != f.baseTime || f.overwritten:
		why = "it was changed by another mount while this one was cut off"
	case f.unlocked:
		why = "a lock on it was lost while this mount was cut off"
	case f.blind:
		why = "what other mounts have done to it since this one was cut off cannot be told"
	case f.exposed || f.reach > size:
		// The master cuts what a lost writer has put behind the end that it knows.
		why = "the master took this mount for dead before it knew of the new size"
	case !there:
		why = "the master took this mount for dead before it had written to a new chunk"
	}
	if f.unstrand(why); why != "" {
		f.knows(size, mtime)
	}
	return why == ""
}

// explains returns a test of whether a note or a Commit of this mount has given the master this size and mtime.
func (f *File) explains(size uint64, mtime int64) func(wire.Note) bool {
	return func(n wire.Note) bool { // a Commit sets both; of a note the master takes what says more
		return n.Size == size && n.Mtime == mtime || max(n.Size, f.baseSize) == size && max(n.Mtime, f.baseTime) == mtime
	}
}

// DeniedW gives stranded data up, since the master will not grant W again.
func (f *File) DeniedW(refusal error) {
	f.unstrand("it went to the trash, or became read-only, while this mount was cut off (" + refusal.Error() + ")")
	f.knows(0, 0) // until they are learned
}

// unstrand has stranded data written, or gives it up if there is a reason.
func (f *File) unstrand(why string) {
	f.stranded, f.blind, f.unlocked, f.overwritten = false, false, false, false
	f.say(Wake)
	if why != "" {
		f.forfeit(why)
	}
	f.resendRetained()
	f.resume() // the background leaves it alone while it is claimed
	f.left, f.found = nil, nil
}

// forfeit gives up all that the master does not know of the file.
func (f *File) forfeit(why string) {
	err := status.Errorf(status.IO, "inode %d: %s", f.ino, why)
	f.Fail(err)
	f.out = append(f.out, Effect{Do: Forfeit, Err: err})
	for _, w := range f.chunks {
		if !w.Idle() {
			w.fail(err)
		}
	}
	f.forgetUncommitted()
}

// forgetUncommitted leaves nothing for a Commit to tell, and nothing to send again.
func (f *File) forgetUncommitted() {
	f.forgetNews()
	f.stopRetaining()
	f.exposed, f.reach = false, 0
}
