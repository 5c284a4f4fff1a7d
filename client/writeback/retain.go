package writeback

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// When the master recovers a lost lease it cuts off what no Commit has covered. So a file retains such bytes although
// they are durable, and sends them again if W was lost. No write waits for that: a file that would retain too much
// retains nothing until its next Commit.

// Retention bounds the memory of retained bytes.
type Retention interface {
	// Retain reports whether a file that retains held bytes may retain more, and counts them if so.
	Retain(held, more int64) bool
	// Release takes back bytes that Retain has counted.
	Release(bytes int64)
}

// FixedRetention is a Retention of so many bytes for each file.
type FixedRetention int64

// Retain implements Retention.
func (n FixedRetention) Retain(held, more int64) bool { return held+more <= int64(n) }

// Release implements Retention.
func (FixedRetention) Release(int64) {}

// retained is what is durable and not committed.
type retained struct {
	chunks map[uint32]extents // by index
	bytes  int64              // as Retention has counted them
	untold bool               // the master takes some of them for zeros, whatever the size is
	off    bool               // until the next Commit
}

// footprint is the memory that a written extent holds, in bytes.
func (e *Extent) footprint() int64 { return int64(len(e.buf.Bytes)) + extentCost }

// retain is told of each extent that leaves sent, and reports whether it keeps the bytes.
func (w *Chunk) retain(e *Extent) bool {
	f, r := w.f, &w.f.retained
	list, some := r.chunks[w.index]
	if some {
		list.cut(e.Off, e.end())
		r.chunks[w.index] = list
	}
	untold := e.end() > w.told
	switch {
	case e.Note != nil: // the master will find the size
		f.stopRetaining()
		return false
	case e.kind != written, !untold && uint64(w.index)*chunk.Size+uint64(e.end()) <= f.baseSize:
		return false
	case r.off || f.cfg.Retention == nil || !f.cfg.Retention.Retain(r.bytes, e.footprint()):
		f.stopRetaining()
		r.off = true
		return false
	case r.chunks == nil:
		r.chunks = map[uint32]extents{}
	}
	e.buf.users++
	list.insert(&Extent{Off: e.Off, Len: e.Len, Data: e.Data, buf: e.buf, stamp: e.stamp, born: e.born, state: refused})
	r.chunks[w.index], r.bytes, r.untold = list, r.bytes+e.footprint(), r.untold || untold
	return true
}

// takeRetained leaves the file without retained extents, and returns them.
func (f *File) takeRetained() map[uint32]extents {
	r := f.retained
	if f.retained = (retained{}); r.bytes > 0 {
		f.cfg.Retention.Release(r.bytes)
	}
	return r.chunks
}

// stopRetaining leaves the retained bytes to the chunkservers alone.
func (f *File) stopRetaining() {
	f.exposed = f.exposed || f.retained.untold
	for index, list := range f.takeRetained() {
		for _, e := range list {
			if end := uint64(index)*chunk.Size + uint64(e.end()); end > f.baseSize {
				f.reach = max(f.reach, end)
			}
			e.release()
		}
	}
}

// releaseCommitted drops the retained bytes that a Commit has covered.
func (f *File) releaseCommitted() {
	r := &f.retained
	if r.off, r.untold = false, r.untold && f.untold(); r.untold || r.bytes == 0 {
		return
	}
	f.releaseBefore(func(index uint32) uint32 {
		base := uint64(index) * chunk.Size
		return uint32(min(max(f.baseSize, base)-base, chunk.Size))
	})
}

// Yielded drops what is retained of a chunk that goes to another mount: sent again, it would overwrite newer bytes.
func (f *File) Yielded(yielded uint32) {
	f.releaseBefore(func(index uint32) uint32 {
		if index == yielded {
			return chunk.Size
		}
		return 0
	})
}

// releaseBefore drops the retained bytes of each chunk up to some offset.
func (f *File) releaseBefore(end func(index uint32) uint32) {
	r := &f.retained
	freed := r.bytes
	for index, list := range r.chunks {
		if n := end(index); n > 0 {
			list.cut(0, n)
		}
		if r.chunks[index] = list; len(list) == 0 {
			delete(r.chunks, index)
		}
		for _, e := range list {
			freed -= e.footprint()
		}
	}
	if freed > 0 { // an extent that was split counts twice here
		r.bytes -= freed
		f.cfg.Retention.Release(freed)
	}
}

// resendRetained has the retained bytes sent again, under all that was written since.
func (f *File) resendRetained() {
	chunks := f.takeRetained()
	for _, index := range slices.Sorted(maps.Keys(chunks)) {
		if list := chunks[index]; len(list) > 0 {
			w := f.Use(list[0].born, index)
			w.sent, w.again = append(list, w.sent...), true
			for _, e := range list {
				w.heavy += int64(e.Len)
				f.resent = max(f.resent, e.stamp)
			}
		}
	}
}

// resending reports whether bytes that were durable once have yet to become so again. No Commit may precede them, though
// its caller has flushed: a crash would leave zeros below the committed size.
func (f *File) resending() bool { return f.resent != 0 && !f.Durable(f.resent) }

// retainsAll reports whether the file can do without what the chunkservers have of a chunk.
func (f *File) retainsAll(index uint32) bool {
	return len(f.retained.chunks[index]) > 0 && uint64(index)*chunk.Size >= max(f.baseSize, f.reach)
}

// endangered returns the retained bytes of a chunk that the master may have cut off.
func (f *File) endangered(index uint32) extents {
	if !f.stranded {
		return nil
	}
	return f.retained.chunks[index]
}
