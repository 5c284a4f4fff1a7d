package writeback

import (
	"cmp"
	"slices"
)

const (
	closedDelay = 200e6   // ns from the close of a file to its Commit, so that many go together
	weakDelay   = 300e6   // ns until accepted data is made durable
	heavyBytes  = 8 << 20 // accepted bytes of a chunk that are made durable at once
	freshKept   = 10e9    // ns for which a closed empty file keeps the lease it was made with
)

// Need is what a file wants from the background.
type Need uint8

// Needs of files.
const (
	NeedTime    Need = iota
	NeedRest         // for a moment, unless it changes
	NeedNothing      // any more
	NeedDurable      // much was accepted, or long ago
	NeedCommit       // it is durable and can be committed together with others
	NeedOwn          // it is written all the time and must be committed all the same
	NeedW            // W was lost
	NeedSize         // as NeedOwn, but nothing is to be flushed: a stream is being coded
)

// View is what the background knows of a file beside its data.
type View struct {
	W       bool // it is held
	Frozen  bool // a truncation has the file for itself
	Doomed  bool // it has no name, is not open here, and most likely gone
	Closed  bool // nobody writes to it, and nothing is revoked
	Pressed bool // memory is short
	Hurried bool // closed files are not to keep the leases that they were made with
}

// Look sends what is old, if there is anything, and says what else the file needs.
func (f *File) Look(now int64, v View) Need {
	if !v.W {
		f.holes = holes{} // the master goes by what it knows
	}
	switch {
	case !f.Pending() && !f.hardening:
		f.stopRetaining() // a Commit has failed
		return NeedNothing
	case f.claim != free || f.hardening:
		return NeedTime
	case f.stranded:
		return NeedW
	case v.Doomed && !v.Pressed:
		return NeedTime
	}
	age := f.cfg.MaxDirty * 3 / 4
	weak, settled := f.age(now, age, v)
	if weak {
		return NeedDurable
	}
	if v.Frozen || !v.W {
		return NeedTime
	}
	old := (f.news != none || f.sets != 0) && now-f.since > age
	if v.Closed {
		if settled && now-f.closed > closedDelay {
			if v.Hurried || !f.expectant(now) {
				return NeedCommit
			}
			return NeedRest
		}
	} else if settled && (old || f.leaseIdle(now) || len(f.holes.maybe) > 0 && now-f.holes.since > leaseIdle) {
		return NeedCommit
	}
	if old && now-f.since > 2*f.cfg.MaxDirty {
		if f.streaming() {
			return NeedSize
		}
		return NeedOwn
	}
	return NeedTime
}

// Hardening notes whether the background makes the file durable.
func (f *File) Hardening(begun bool) {
	f.hardening = begun
	f.say(Wake)
}

// Closed notes the end of an open file.
func (f *File) Closed(now int64) { f.closed = now }

// Hasten makes the background look at the file as if it had been closed and changed long ago.
func (f *File) Hasten(now int64) {
	f.Push()
	f.closed = min(f.closed, now-closedDelay-1)
	f.since = min(f.since, now-f.cfg.MaxDirty)
}

// HastenSize is Hasten for the sake of the size alone. It leaves a stream its chunk.
func (f *File) HastenSize(now int64) {
	if f.streaming() {
		f.since = min(f.since, now-2*f.cfg.MaxDirty)
		return
	}
	f.Hasten(now)
}

// Undelivered says whether there is anything that the master does not have, but for leases.
func (f *File) Undelivered() bool {
	return f.news != none || f.kill || f.sets != 0 || f.claim != free
}

// Untouched says whether the file was made and has not been written: it has leases for nothing.
func (f *File) Untouched() bool {
	if f.news != none || f.kill || f.sets != 0 || len(f.chunks) == 0 {
		return false
	}
	return !slices.ContainsFunc(f.chunks, func(w *Chunk) bool { return !w.spare() })
}

// Spare says whether there is a lease under which nothing was written.
func (f *File) Spare() bool { return slices.ContainsFunc(f.chunks, (*Chunk).spare) }

func (w *Chunk) spare() bool { return w.Holds() && w.use < begun && !w.coding.sealed && w.Idle() }

// GiveUp makes the background give back the leases of a file that nobody writes to, also while it is open.
func (f *File) GiveUp(now int64) {
	f.closed = min(f.closed, now-freshKept-1)
	for _, w := range f.chunks {
		w.used = min(w.used, now-leaseIdle-1)
	}
}

// expectant says whether the file was made a moment ago and not written: many
// programs make a file and fill it later, and the lease they will need is here.
func (f *File) expectant(now int64) bool { return now-f.closed <= freshKept && f.Untouched() }

// age makes old dirty extents ready and tells whether data waits to be made
// durable for too long (weak), or nothing is left to be sent at all (settled).
func (f *File) age(now, age int64, v View) (weak, settled bool) {
	settled = true
	for _, w := range f.chunks {
		filling := !v.Closed && w.filling(now)
		for i, e := range w.dirty {
			growing := filling && i == len(w.dirty)-1
			if !e.ready && (v.Pressed && !growing || now-e.born > age) {
				e.ready = true
			}
		}
	}
	f.limitHeld(now, age, v)
	for _, w := range f.chunks {
		if w.due() {
			w.start()
		}
		settled = settled && w.Calm() && !w.again
		weak = weak || w.weak(now, age+weakDelay, v.Pressed, !v.Closed && w.filling(now))
		if !w.Holds() && w.Idle() {
			f.forgetChunk(w.index)
		}
	}
	return weak, settled
}

// leaseIdle says whether a lease can be given back though the file is open.
func (f *File) leaseIdle(now int64) bool {
	for _, w := range f.chunks {
		if w.Idle() && now-w.used > leaseIdle {
			return true
		}
	}
	return false
}

// Waiting calls each for the chunks whose replicas owe an answer, with how long the oldest request has waited, and
// whether one goes down a chain. The wait for a Hardening counts from the first call that sees it. Chunks whose
// replicas have just taken much are left out: an examination would cost their disks flushes, and find nothing.
func (f *File) Waiting(now int64, each func(w *Chunk, nanos int64, chained bool)) {
	for _, w := range f.chunks {
		if w.flying == 0 && w.syncs == 0 {
			continue
		}
		since := now
		if w.syncs > 0 {
			w.syncSeen = cmp.Or(w.syncSeen, now)
			since = w.syncSeen
		}
		if i := slices.IndexFunc(w.sent, func(e *Extent) bool { return e.waiting > 0 }); i >= 0 {
			since = min(since, w.sent[i].left)
		}
		if now >= w.busyUntil {
			each(w, now-since, w.chained > 0)
		}
	}
}
