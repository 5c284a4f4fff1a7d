package writeback

import (
	"slices"

	"github.com/varvefs/varve/wire"
)

// SinglyMost is how often a file must have been written and synced in turn.
const SinglyMost = 3

// syncedAtOnce is how many last extents, and bytes, are told to be durable at once.
const syncedAtOnce = 16

// Synced learns from a Sync how the file is written.
func (f *File) Synced() {
	if f.stamp == f.synced {
		return
	}
	if f.stamp != f.synced+1 {
		f.singly = 0
	} else if f.singly < SinglyMost {
		f.singly++
	}
	f.synced = f.stamp
}

// AwaitsSync says whether a write of n bytes, the next one, is most likely followed
// by a Sync, as it is time after time in a database's log: then it is sent at once,
// and on its way to the disks while the writer still asks for that.
func (f *File) AwaitsSync(n int) bool {
	return f.singly == SinglyMost && f.stamp == f.synced && n <= FanOut
}

// unwritten tells the size of what was not sent, and whether anything sent is
// not known to be durable.
func unwritten(chunks ...*Chunk) (bytes, count int, weak bool) {
	for _, w := range chunks {
		for _, e := range w.dirty {
			bytes += int(e.Len)
		}
		count += len(w.dirty)
		weak = weak || len(w.coding.frozen) > 0
		for _, e := range w.sent {
			weak = weak || !e.Sync && e.state != durable
		}
	}
	return bytes, count, weak
}

// flagLast gives the dirty extents of chunks the flag Sync if they are few, and no other writes need a Sync.
func flagLast(chunks ...*Chunk) (flagged bool) {
	bytes, count, weak := unwritten(chunks...)
	if weak || count > syncedAtOnce || bytes > BlockSize {
		return false
	}
	for _, w := range chunks {
		for _, e := range w.dirty {
			e.Sync = true
		}
	}
	return true
}

// SyncLast prepares for a sync: a few last writes are told to be durable at once; when
// others are on their way, one Sync for all of them is needed anyhow. For is, copies and the result see Note.
func (f *File) SyncLast(is wire.Note, copies int) (noted bool) {
	if !flagLast(f.chunks...) {
		return f.Note(is, 0)
	}
	return f.Note(is, copies)
}

// ClaimTimes claims a file of which the master lacks nothing but times: overwritten
// bytes and the time of writing may become durable in any order, and so at the same time.
func (f *File) ClaimTimes(local uint64) bool {
	return f.news == times && !f.kill && !f.stranded && local == f.baseSize && f.Claim()
}

// Wait is what a sync still has to wait for.
type Wait uint8

// What a sync waits for, one after the other.
const (
	ForNothing Wait = iota
	ForClaim        // a Commit or a truncation that is in work: it may be about what has to be sure
	ForCommit       // one of its own
)

// Awaits decides what a sync has to wait for whose data is durable. datasync: times may be missing. is:
// what the file was when the sync began.
func (f *File) Awaits(datasync bool, is wire.Note) Wait {
	switch {
	case f.plain() && f.kept(&is):
		return ForNothing // the chunkservers keep for the master what it does not know
	case f.claim != free || f.stranded:
		return ForClaim
	case f.news == size || f.kill || f.untold():
		f.Owe(is.Size)
		return ForCommit
	case !datasync && (f.news != none || f.sets != 0):
		return ForCommit
	}
	return ForNothing
}

// Counted says whether the master counts all bytes that were written: a truncation by somebody else
// may have come between the data and the Commit.
func (f *File) Counted() bool { return !f.untold() }

// Light says whether close(2) need not wait for what was written: it is little, and nothing has failed.
func (f *File) Light() bool {
	if f.stranded || f.errs > 0 || len(f.chunks) != 1 {
		return false
	}
	if w := f.chunks[0]; w.troubled() || w.flying > 0 {
		return false
	}
	bytes, _, weak := unwritten(f.chunks...)
	empty := f.baseSize == 0 && len(f.chunks[0].notes.sent)+len(f.found) == 0
	return !weak && (bytes <= lightBytes || bytes <= lightNewBytes && empty)
}

func (w *Chunk) troubled() bool { return w.unsound() || w.recovery.tries > 0 || w.recovery.denied > 0 }

// Outstanding estimates the bytes that a sync of a file of this size waits for. healthy: it needs no recovery.
func (f *File) Outstanding(size uint64) (bytes uint64, healthy bool) {
	unsent, _, _ := unwritten(f.chunks...)
	return max(uint64(unsent), size-min(size, f.baseSize)), !f.stranded && !slices.ContainsFunc(f.chunks, (*Chunk).troubled)
}

// What a closed file may have unsent, in bytes. A file that is empty for the master and has no notes stays empty if this
// host crashes before the Commit, whatever the replicas have accepted. So waiting for them would protect no byte.
const (
	lightBytes    = 64 << 10
	lightNewBytes = 512 << 10
)
