package writeback

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
)

// A stripe is written once, so the bytes of a chunk that may be coded here are held back until it is full, or until
// somebody asks for them: a sync, a close, a revocation, their age or the lack of memory. Here is decided how long that
// is; coding.go has what follows.

const (
	// holdAges is how many times Config.MaxDirty a stream may take to fill a chunk. A slower one is not waited for.
	holdAges = 10
	// holdGaps is how many bytes may be missing among those held back: concurrent writes of a stream overtake each
	// other.
	holdGaps = 8 << 20
	// holdExtents is how many extents may be held back. A stream has about one for each block.
	holdExtents = 512
	// holdSpare is what a file needs beside the bytes held back to go on writing: the next block, and the costs of
	// buffers.
	holdSpare = 2 * BlockSize
	// holdBegun is how long a chunk with less than a block may be the beginning of a stream when memory is short, in
	// ns.
	holdBegun = 20e6
)

// Shares knows how the memory is divided when it is short.
type Shares interface {
	// Share is how many bytes each stream may have then.
	Share() int64
}

// stripeMin is the length from which a chunk is coded.
func (c *Config) stripeMin() uint32 { return cmp.Or(c.StripeMin, stripe.MinLength) }

// holdMost is how many bytes a file may hold back when memory is short. A stream that cannot have a whole chunk fills
// one half of its share while the other is written.
func (c *Config) holdMost() int64 {
	if c.Shares == nil {
		return c.run()
	}
	share := c.Shares.Share()
	if share < chunk.Size+holdSpare {
		return share / 2
	}
	return share - holdSpare
}

// codable reports whether a stripe of what is dirty may be made under the lease.
func (w *Chunk) codable() bool {
	return w.loc.Codable && w.Holds() && w.blank() && len(w.sent) == 0 && w.f.forgot[w.index] != w.loc.Chunk &&
		!w.coding.sealed && w.coding.failures < codingTries && !w.f.streams.refused
}

// prefix returns how many extents are written bytes that follow each other from the start of the chunk, and their end.
func (x extents) prefix() (n int, end uint32) {
	for ; n < len(x) && x[n].kind == written && x[n].Off == end; n++ {
		end = x[n].end()
	}
	return n, end
}

// streamed returns how many bytes the extents have, if they may be those of a stream that is filling the chunk; else 0.
func (x extents) streamed() (bytes uint32) {
	if len(x) > holdExtents {
		return 0
	}
	for _, e := range x {
		if bytes += e.Len; e.kind != written || e.end()-bytes > holdGaps {
			return 0
		}
	}
	return bytes
}

// holdsBack reports whether what is dirty waits for the rest of the chunk, ready or not.
func (w *Chunk) holdsBack() bool {
	if w.coding.asked || !w.codable() {
		return false
	}
	bytes := w.dirty.streamed()
	return bytes > 0 && bytes < chunk.Size
}

// overdue reports whether a chunk that has so many bytes of a stream is not to wait for more. age is that at which
// dirty bytes are sent otherwise.
func (w *Chunk) overdue(now, age, bytes int64, pressed bool) bool {
	born, most := now, holdAges*w.f.cfg.MaxDirty
	for _, e := range w.dirty {
		born = min(born, e.born)
	}
	// A writer that waits for the memory of chunks that are being coded is neither slow nor idle.
	resumed := w.f.streams.written
	if w.f.streams.coding > 0 {
		resumed = now
	}
	idle := now - max(w.used, resumed)
	if now-born > most || idle > age || pressed && bytes < BlockSize && idle > holdBegun {
		return true
	}
	return now-max(born, resumed) > age+most/(chunk.Size/BlockSize)*(bytes/BlockSize)
}

// limitHeld asks for the bytes that have been held back for too long, or take too much memory. That goes for chunks
// whose lease is still to come, too.
func (f *File) limitHeld(now, age int64, v View) {
	f.streams.expire(now)
	held := int64(0)
	for _, w := range f.chunks {
		if w.coding.asked || len(w.dirty) == 0 || w.Holds() && !w.holdsBack() {
			continue
		}
		bytes := int64(w.dirty.streamed())
		tight := v.Pressed && held+bytes >= f.cfg.holdMost()
		if (v.Closed || tight || w.overdue(now, age, bytes, v.Pressed)) && w.anyReady() {
			w.coding.asked = true
		} else {
			held += bytes
		}
	}
}

// streaming reports whether a chunk is held back or being coded.
func (f *File) streaming() bool {
	return f.streams.coding > 0 || slices.ContainsFunc(f.chunks, (*Chunk).holdsBack)
}

// Codes reports whether the file has a lease under which the mount may make a stripe.
func (f *File) Codes() bool {
	return slices.ContainsFunc(f.chunks, func(w *Chunk) bool { return w.loc.Codable })
}

// Owe has the next Commit tell at least this size, for a caller who has made the bytes below it durable. Otherwise the
// Commit of a stream may tell less.
func (f *File) Owe(size uint64) { f.streams.owed = max(f.streams.owed, size) }

// durableSize is as much of a size as a Commit tells while a stream is being coded, or a chunk is handed over: after a
// crash the file must not end in the zeros of whole chunks that were not sent.
func (f *File) durableSize(size uint64) uint64 {
	least := max(f.baseSize, f.streams.owed)
	for _, w := range f.chunks {
		if w.yielded && w.end > 0 && w.Idle() {
			least = max(least, uint64(w.index)*chunk.Size+uint64(w.end))
		}
	}
	for _, w := range f.chunks {
		base := uint64(w.index) * chunk.Size
		for _, list := range [][]*Extent{w.dirty, w.coding.frozen, w.sent} {
			for _, e := range list {
				if e.kind == written && e.state != durable && base+uint64(e.end()) > least {
					size = min(size, max(base+uint64(e.Off), least))
				}
			}
		}
	}
	return size
}
