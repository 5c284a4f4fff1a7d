package writeback

import (
	"slices"

	"github.com/varvefs/varve/wire"
)

// Where mounts share W on a file, one chunk goes to another mount while the others are written as before.

// Push is File.Push for one chunk. It asks for nothing if all is on its way already.
func (w *Chunk) Push() {
	if w.holdsBack() || slices.ContainsFunc(w.dirty, func(e *Extent) bool { return !e.ready }) {
		w.allReady()
		w.start()
	}
}

// PushLast is Push for the last writes before a hand-over. If they are few they carry the flag Sync, and one block goes
// to all replicas at once, since another mount waits for it.
func (w *Chunk) PushLast() {
	if flagLast(w) && len(w.dirty) == 1 {
		w.fanOut = 0
	}
	w.Push()
}

// Yield asks for the next step that makes the chunk durable, and reports whether it is Idle. A Commit for CommitYielded
// then ends its lease. The caller writes nothing to the chunk any more, and calls again whenever the file has changed.
func (w *Chunk) Yield() bool {
	w.yielded = true
	w.Push()
	if w.Calm() && len(w.sent) > 0 && w.syncs == 0 {
		w.f.out = append(w.f.out, Effect{Do: Harden, Chunk: w})
	}
	return w.Idle()
}

// Passed takes the lease that has come with a chunk from another mount, unless the file cannot write under it. If no write
// follows, the background ends it like any idle lease.
func (f *File) Passed(now int64, loc *wire.ChunkLoc) {
	if f.stranded || f.Sealed() || f.Chunk(loc.Index) != nil || len(loc.Replicas) == 0 {
		return
	}
	f.Use(now, loc.Index).Lease(*loc)
	f.say(Queue)
}

// interleavedFanOut is FanOut for a chunk whose blocks alternate with those of other mounts.
const interleavedFanOut = 16 << 10

// Interleave notes that other mounts write the file, too. Their blocks keep those of this one from growing into large
// extents, so that smaller ones have to go down the chain, or a stream would cross this host's link once for each replica.
func (w *Chunk) Interleave() { w.fanOut = interleavedFanOut }

// Disown follows Committed under a shared W. A size and mtime that this mount has told are no sign that it has made the
// last change: the mtimes of sharers count up from the same one while a clock is ahead.
func (f *File) Disown() { f.found = nil }
