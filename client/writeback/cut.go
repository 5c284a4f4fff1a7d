package writeback

import (
	"maps"

	"github.com/varvefs/varve/chunk"
)

// CutTo drops what is dirty behind a size to which the file, which is claimed, is going to be truncated.
// What is in flight follows: BeginCut.
func (f *File) CutTo(size uint64) {
	f.wish = wish{}
	for _, w := range f.chunks {
		from := uint64(0)
		if base := uint64(w.index) * chunk.Size; size > base {
			from = size - base
		}
		if from < chunk.Size {
			w.dirty.cut(uint32(from), chunk.Size)
			w.coding.frozen.cut(uint32(from), chunk.Size) // the stripe gets them all the same, and is cut by the master
		}
	}
}

// BeginCut keeps everything here until Unclaim, if nothing is in flight and nobody is about to send;
// false: that is still to come.
func (f *File) BeginCut() bool {
	for _, w := range f.chunks {
		if w.working || w.flying > 0 || w.unsound() {
			f.resume()
			return false
		}
	}
	f.claim = cutting
	return true
}

// resume goes on with what is ready, or must be sent again.
func (f *File) resume() {
	for _, w := range f.chunks {
		if w.due() {
			w.start()
		}
	}
}

// WasCut adapts the file to a new size, which the master has with this time of writing.
func (f *File) WasCut(now int64, size, known uint64, mtime int64) {
	f.news = none
	f.baseSize, f.baseTime, f.blind, f.found = known, mtime, f.stranded, nil
	f.locations().Truncate(size)
	maps.DeleteFunc(f.left, func(index uint32, _ leftChunk) bool { return uint64(index)*chunk.Size >= size })
	for _, w := range f.chunks {
		base := uint64(w.index) * chunk.Size
		switch {
		case base+chunk.Size <= size:
		case base >= size:
			w.drop()
			w.abandon()
			f.forgetChunk(w.index)
		default:
			w.wasCut(now, uint32(size-base))
		}
	}
	f.stopRetaining()
	f.exposed, f.reach, f.streams.owed = f.untold(), 0, 0
}

// wasCut adapts the last chunk of the file to its new end.
func (w *Chunk) wasCut(now int64, keep uint32) {
	w.forget(keep)
	w.cutStripe(keep)
	w.prune() // it may have been kept because of something that is gone
	if !w.Holds() {
		return
	}
	// At most the bytes up to here count from now on: what is behind them has to
	// be cut off on the replicas before anything is written there.
	w.told = min(w.told, keep)
	if !w.blank() {
		w.loc.Valid = min(w.loc.Valid, keep)
	}
	if w.untold() || w.unproven() {
		// The replicas are cut off although nothing is to be written there: only
		// of a whole chunk can the master be told that more bytes count than it knows,
		// and only with something that is durable has a copy the version of the lease for good.
		w.sent = append(w.sent, w.trim(now))
		w.again = true
		w.f.Changed(now, true)
	}
}

// unproven says whether the replicas have taken something under the lease, of which nothing was made durable, nor
// will be: after a loss of power they would be as before it.
func (w *Chunk) unproven() bool { return w.use >= begun && w.use < solid && len(w.sent) == 0 }

// Timed notes that the master has set the time of writing.
func (f *File) Timed(mtime int64) {
	f.wish = wish{}
	f.baseTime, f.blind, f.found = mtime, f.stranded, nil
	if f.news == times {
		f.news = none
	}
}
