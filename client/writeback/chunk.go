package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Conn is a connection to a chunkserver. What the server accepted on one that has died may be
// lost with its memory, whether or not it answers again.
type Conn interface{ Err() error }

// lease is the state of a chunk's write lease.
type lease uint8

const (
	noLease   lease = iota
	held            // its location is good
	returning       // held, and a Commit that ends it is in work
	lapsed          // lost while that Commit is in work
	renewing        // given up for another one, while only its location knows how many bytes count
)

// use is how far a chunk was written under its lease.
type use uint8

const (
	unused use = iota
	begun      // something was sent
	landed     // something was accepted
	solid      // some of it is durable and no longer kept here
)

// Chunk is one chunk of a file that is being written.
type Chunk struct {
	f     *File
	index uint32

	loc     wire.ChunkLoc // good while the lease is held
	lease   lease
	use     use
	fresh   bool          // the chunk, or the overlay of its stripe, was made under this lease
	floor   chunk.Version // copies with a lower one lack bytes that were durable, and are not kept here
	told    uint32        // the master's Valid: between this and loc.Valid others would read zeros
	telling bool          // the Commit in work tells it of the whole chunk
	torn    bool          // a write was given up: the copies may differ
	yielded bool          // another mount waits for the end of its lease
	end     uint32        // of what was written
	round   uint32        // raised with every new loc

	dirty   extents
	sent    []*Extent // sent and not known to be durable, in that order
	flying  int       // of sent: without all answers
	chained int       // of those: down the chain
	bytes   int64     // in all of them
	heavy   int64     // bytes of sent

	syncs     int   // Hardenings without an answer
	syncSeen  int64 // when Waiting first saw one of them; 0: it has not
	busyUntil int64 // until then the replicas' progress explains a wait

	working  bool   // somebody carries out its steps
	more     bool   // he rests because too much is in flight
	fanOut   uint32 // in place of FanOut; 0: that
	direct   bool   // the chain is broken: large writes go to each replica, too
	again    bool   // everything in sent must be sent again
	recovery recovery
	asking   asking
	hiding   asking
	coding   coding
	notes    notes
	conns    []Conn // of loc.Replicas, on which sent was accepted
	used     int64

	reserving int64 // bytes that writers reserve space for and have not put into dirty
}

// Holds says whether the write lease is held.
func (w *Chunk) Holds() bool { return w.lease == held || w.lease == returning }

// ending says whether a Commit that ends the lease is in work.
func (w *Chunk) ending() bool { return w.lease == returning || w.lease == lapsed }

// Loc is where the chunk is, while its lease is held.
func (w *Chunk) Loc() wire.ChunkLoc { return w.loc }

// Index is the number of the chunk in its file.
func (w *Chunk) Index() uint32 { return w.index }

// Idle says whether nothing of the chunk waits to be sent or made durable.
func (w *Chunk) Idle() bool {
	return len(w.dirty) == 0 && len(w.sent) == 0 && len(w.coding.frozen) == 0 && !w.working
}

// Lease takes over the location that the master gave for a lease: a new one, or
// the one that is held already, with a new token and perhaps with its copies
// raised (Min is Version then; under a new lease Min is below it).
func (w *Chunk) Lease(loc wire.ChunkLoc) {
	wasEnding := w.ending()
	same := w.loc.Chunk == loc.Chunk && (w.loc.Version == loc.Version || loc.Min == loc.Version)
	if !same {
		if w.loc.Chunk == loc.Chunk {
			w.forgetUse()
		}
		w.use, w.torn, w.telling = unused, false, false
		w.fresh, w.recovery.doubted = loc.Fresh, 0
		w.leaveNotes()
		w.untrim()
		w.loc.Valid = 0
	}
	if w.loc.Chunk != loc.Chunk {
		w.floor, w.coding.sealed, w.coding.failures = 0, false, 0
	}
	w.locate(loc)
	if w.blank() {
		w.loc.Valid = chunk.Size // there is nothing to trim
	}
	if w.lease = held; wasEnding {
		w.lease = returning
	}
	w.relocate()
	w.recovery.refused = nil
	w.asking = asking{}
	w.again = len(w.sent) > 0
	w.f.locations().Drop(w.index)
}

// locate takes over where the copies are. What was made of their bytes under this
// lease the master knows only when a Commit has told it.
func (w *Chunk) locate(loc wire.ChunkLoc) {
	w.told, loc.Stripe = loc.Valid, w.keptStripe(&loc)
	if loc.Valid = max(loc.Valid, w.loc.Valid); w.floor <= loc.Version {
		loc.Min = max(loc.Min, w.floor) // a disk may be set back to the version before
	}
	w.loc = loc
}

// blank says whether nothing was ever written to the chunk's replicas. It may have a stripe.
func (w *Chunk) blank() bool { return w.fresh && w.use == unused }

// untold says whether the master takes bytes for zeros that count.
func (w *Chunk) untold() bool { return w.Holds() && w.use >= begun && w.told < w.loc.Valid }

// tellable says whether a Commit may tell the master that the whole chunk counts: what
// does not is zeros on the disks, too.
func (w *Chunk) tellable() bool {
	return w.untold() && w.loc.Valid == chunk.Size && !w.veiling()
}

// veiling says whether bytes that do not count could come back with a loss of power.
func (w *Chunk) veiling() bool {
	return slices.ContainsFunc(w.sent, func(e *Extent) bool { return e.kind >= trim && e.state != durable })
}

// relocate begins a new round: answers to older orders no longer count.
func (w *Chunk) relocate() {
	w.round++
	w.conns = nil
	w.recovery.calm()
}

// lose notes that the lease is gone without the master's word that it has all
// that was written under it: what is kept goes out again under the next one.
func (w *Chunk) lose() {
	w.leaveBehind()
	w.abandon()
	w.relocate()
	w.again = len(w.sent) > 0
}

// abandon notes that the lease is gone.
func (w *Chunk) abandon() {
	switch w.lease {
	case held, renewing:
		w.lease = noLease
	case returning:
		w.lease = lapsed
	}
}

// untrim drops trims of an earlier lease, which cut where that one had to.
func (w *Chunk) untrim() {
	w.sent = slices.DeleteFunc(w.sent, func(e *Extent) bool {
		if e.kind == trim {
			e.dropped = true
		}
		return e.kind == trim
	})
}

// fail gives up a chunk's unwritten data.
func (w *Chunk) fail(err error) {
	bytes := w.heavy
	for _, e := range slices.Concat(w.dirty, w.coding.frozen) {
		bytes += int64(e.Len)
	}
	w.torn = w.use >= begun
	if w.lease == renewing {
		w.abandon()
	}
	if w.veiling() {
		w.loc.Valid = min(w.loc.Valid, w.told)
	}
	w.f.stopRetaining()
	w.f.Fail(err)
	w.f.out = append(w.f.out, Effect{Do: Lost, Chunk: w, Bytes: bytes, Err: err})
	w.drop()
}

// drop forgets all that was not written.
func (w *Chunk) drop() {
	for _, e := range w.dirty {
		e.release()
	}
	w.dirty = nil
	w.coding.frozen.cut(0, chunk.Size)
	for _, e := range w.sent {
		if e.waiting == 0 {
			e.release()
		} else {
			e.dropped = true
		}
	}
	w.sent, w.heavy = nil, 0
	w.again = false
	w.recovery.calm()
	w.f.say(Wake)
}

// forget drops what is behind off of the data that is kept until it is durable.
func (w *Chunk) forget(off uint32) {
	keep := w.sent[:0]
	for _, e := range w.sent {
		switch {
		case e.Off >= off:
			w.heavy -= int64(len(e.Data))
			e.release()
			continue
		case e.end() > off:
			w.heavy -= int64(len(e.Data))
			if e.kind == trim {
				e.kind = veil
			}
			e.shorten(off)
			w.heavy += int64(len(e.Data))
		}
		keep = append(keep, e)
	}
	clear(w.sent[len(keep):])
	w.sent = keep
}

// overlay copies what is not yet in the chunkservers' hands for good to p,
// which begins at off, and returns what it does not hold.
func (w *Chunk) overlay(off uint32, p []byte) []Gap {
	gaps := []Gap{{off, off + uint32(len(p))}}
	end := off + uint32(len(p))
	gaps = w.coding.frozen.fill(w.dirty.fill(gaps, off, p), off, p)
	for i := len(w.sent) - 1; i >= 0 && len(gaps) > 0; i-- {
		if e := w.sent[i]; e.overlaps(off, end) {
			gaps = e.fill(gaps, off, p)
		}
	}
	return gaps
}

// covers says whether any byte of off..end is not yet durable.
func (w *Chunk) covers(off, end uint32) bool {
	return w.dirty.covers(off, end) || w.coding.frozen.covers(off, end) || overlap(w.sent, off, end)
}

// strays says whether writes are in flight that nobody waits for any more.
func (w *Chunk) strays() bool {
	known := 0
	for _, e := range w.sent {
		if e.waiting > 0 {
			known++
		}
	}
	return w.flying > known
}

// Calm says whether nothing that takes space is on its way to the chunkservers, or waits to be.
func (w *Chunk) Calm() bool { return len(w.dirty) == 0 && len(w.coding.frozen) == 0 && w.flying == 0 }

// Reserve counts bytes for which a writer reserves space, until they are dirty (a negative number).
func (w *Chunk) Reserve(bytes int64) { w.reserving, w.coding.reserved = w.reserving+bytes, true }

// Needs is the space that the chunkservers must have for what was accepted and not sent, in bytes.
func (w *Chunk) Needs() uint64 {
	bytes := uint64(w.reserving)
	for _, list := range []extents{w.dirty, w.coding.frozen} {
		for _, e := range list {
			if e.kind == written {
				bytes += wire.SpaceFor(e.Off, e.Len)
			}
		}
	}
	return bytes
}

// Free says whether nobody works on a chunk, or will, or keeps its lease from being asked for.
func (f *File) Free(index uint32) bool {
	w := f.Chunk(index)
	return f.claim != cutting && (w == nil || !w.ending() && !w.working)
}

// Occupy keeps others from working on a free chunk until Leave.
func (w *Chunk) Occupy() { w.working = true }

// Leave ends Occupy.
func (w *Chunk) Leave() {
	w.Stop()
	if w.anyReady() || w.again {
		w.start()
	}
}

// Offered takes a lease that was asked for without need, if it is one.
func (w *Chunk) Offered(chunks []wire.ChunkLoc) {
	if usable(chunks, w.index) {
		w.Lease(chunks[0])
	}
}

// Losses is how often W was lost. A lease that was asked for before went with it.
func (f *File) Losses() int { return f.losses }

// asking is the state of the requests for a lease.
type asking struct {
	since int64 // when the first one was made that was refused; 0: none
	wait  int64 // before the next one
}

// Granted takes the answer to an AskLease.
func (w *Chunk) Granted(now int64, s *Step, chunks []wire.ChunkLoc, err error) {
	f, ask := w.f, &w.asking
	if s.losses != f.losses {
		*ask = asking{}
		return // if it was granted, it went with W
	}
	if ask.since == 0 {
		*ask = asking{s.at, PauseMin}
	}
	late, why := now-ask.since > f.cfg.Patience, ""
	switch status.CodeOf(err) {
	case status.OK:
		if usable(chunks, w.index) {
			w.Lease(chunks[0])
			return
		}
		// It is asked for again even if its bytes are cut off meanwhile: readers get nothing from a chunk that was made
		// for it, until it has ended.
		w.again = true
		if err = status.Errorf(status.NoServers, "inode %d chunk %d: lease without a usable location", f.ino, w.index); late {
			w.giveUp(err)
			return
		}
	case status.Closed:
	case status.Stale, status.NotFound:
		f.say(Bury)
		return
	case status.NoLease:
		if w.recovery.denied++; w.recovery.denied > maxDenied {
			w.giveUp(err)
			return
		}
		f.LostW()
		f.stranded = true // or the inode is gone: RegainedW finds out
		w.recovery.pause, *ask = ask.wait, asking{}
		return
	case status.NoServers, status.Again, status.Busy, status.Timeout:
		if why = "waiting for a write lease"; late {
			w.giveUp(err)
			return
		}
	default:
		w.giveUp(err)
		return
	}
	w.recovery.pause, w.recovery.why, w.recovery.err = ask.wait, why, err
	ask.wait = min(2*ask.wait, PauseMax)
}

// giveUp is fail for want of a lease.
func (w *Chunk) giveUp(err error) {
	w.asking = asking{}
	w.fail(err)
}

// usable says whether an answer of the master has the lease of a chunk.
func usable(chunks []wire.ChunkLoc, index uint32) bool {
	return len(chunks) == 1 && chunks[0].Index == index && len(chunks[0].Replicas) > 0
}
