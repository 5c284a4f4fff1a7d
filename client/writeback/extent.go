package writeback

import (
	"slices"
	"sort"

	"github.com/varvefs/varve/wire"
)

// BlockSize is the most that one write to a chunkserver carries, in bytes. Extents with data never
// cross a multiple of it.
const BlockSize = 1 << 20

// fullEnough is the size from which on an extent that has reached the end of its
// block is sent without waiting for what may still come before it, in bytes.
const fullEnough = 64 << 10

// Buffer is memory for written bytes. Extents that were split share it.
type Buffer struct {
	Bytes []byte
	Owner Memory
	users int
}

// Memory lends buffers. An Encoder calls it without the lock of the file.
type Memory interface {
	Get(n int) *Buffer // of at least n bytes, n <= BlockSize
	Put(*Buffer)
}

// Release ends one use.
func (b *Buffer) Release() {
	b.users--
	if b.users < 0 {
		panic("BUG: a buffer is released twice")
	}
	if b.users == 0 {
		b.Owner.Put(b)
	}
}

// kind says what an extent makes of its bytes.
type kind uint8

const (
	written kind = iota
	zeros
	padding // zeros that are sent as data, since a hole would show a stripe
	trim    // zeros up to the end of the chunk, over bytes that do not count
	veil    // what a cut has left of a trim
)

// progress is how far the replicas have an extent.
type progress uint8

const (
	dirty    progress = iota // it was not sent, and its bytes may change
	refused                  // not all have taken it: it must be sent again
	inFlight                 // answers are missing
	accepted                 // all have it
	durable                  // all have it on disk
)

// Extent is a run of bytes of one chunk that is not yet known to be durable.
type Extent struct {
	Off, Len uint32     // in the chunk
	Data     []byte     // Len bytes, of buf unless they are padding; nil: zeros
	Sync     bool       // ask for a durable acknowledgement
	Chained  bool       // it travels down the chain of replicas
	Note     *wire.Note // goes with it; nil: none

	kind  kind
	buf   *Buffer
	stamp uint64 // order of writing, in the file
	born  int64  // when its first byte was written
	left  int64  // when it was last sent
	ready bool   // may be sent

	state   progress
	waiting int  // answers that have not come
	dropped bool // nobody wants it any more; released with the last answer
}

// What is the wire's word for what a chunkserver does with the extent.
func (e *Extent) What() uint8 {
	switch e.kind {
	case written, padding:
		return wire.WriteData
	case trim:
		return wire.WriteTrim
	}
	return wire.WriteZero
}

// extentCost is what an extent in flight counts for beside its data, in bytes.
const extentCost = 512

// cost is what an extent counts for while it is in flight, in bytes.
func (e *Extent) cost() int64 { return int64(len(e.Data)) + extentCost }

func (e *Extent) end() uint32 { return e.Off + e.Len }

func (e *Extent) overlaps(off, end uint32) bool { return e.Off < end && off < e.end() }

// overlap says whether any of the extents has a byte of off..end.
func overlap(list []*Extent, off, end uint32) bool {
	return slices.ContainsFunc(list, func(e *Extent) bool { return e.overlaps(off, end) })
}

func (e *Extent) release() {
	if e.buf != nil {
		e.buf.Release()
		e.buf, e.Data = nil, nil
	}
}

// extents is sorted by offset; its elements don't overlap.
type extents []*Extent

// find returns the index of the first extent that ends behind off.
func (x extents) find(off uint32) int {
	return sort.Search(len(x), func(i int) bool { return x[i].end() > off })
}

// cut takes the bytes off..end out.
func (x *extents) cut(off, end uint32) {
	first := x.find(off)
	last := first
	var keep [2]*Extent
	k := 0
	for ; last < len(*x) && (*x)[last].Off < end; last++ {
		e := (*x)[last]
		left, right := e.Off < off, e.end() > end
		switch {
		case left && right:
			keep[0], keep[1], k = e, e.split(off, end), 2
		case left:
			e.shorten(off)
			keep[k], k = e, k+1
		case right:
			e.behead(end)
			keep[k], k = e, k+1
		default:
			e.release()
		}
	}
	if first < last {
		*x = slices.Replace(*x, first, last, keep[:k]...)
	}
}

// replace is cut for bytes that others take the place of. Whoever waits for the old ones waits for
// those then: it returns what they inherit.
func (x *extents) replace(off, end uint32) (old Extent) {
	for i := x.find(off); i < len(*x) && (*x)[i].Off < end; i++ {
		old.inherit((*x)[i])
	}
	x.cut(off, end)
	return old
}

// inherit takes over what is promised of another extent's bytes.
func (e *Extent) inherit(from *Extent) {
	if from.stamp != 0 && (e.stamp == 0 || from.stamp < e.stamp) {
		e.stamp, e.born = from.stamp, from.born
	}
	e.ready, e.Sync = e.ready || from.ready, e.Sync || from.Sync
}

// split removes off..end from the middle of e and returns what is behind it.
func (e *Extent) split(off, end uint32) *Extent {
	r := *e
	r.Off, r.Len = end, e.end()-end
	if e.buf != nil {
		e.buf.users++
	}
	if e.Data != nil {
		r.Data = e.Data[end-e.Off:]
		// What lies behind the left part now belongs to the right one.
		e.Data = e.Data[: off-e.Off : off-e.Off]
	}
	e.Len = off - e.Off
	return &r
}

// shorten removes all from off on.
func (e *Extent) shorten(off uint32) {
	e.Len = off - e.Off
	if e.Data != nil {
		e.Data = e.Data[:e.Len]
	}
}

// behead removes all before end.
func (e *Extent) behead(end uint32) {
	if e.Data != nil {
		e.Data = e.Data[end-e.Off:]
	}
	e.Len = e.end() - end
	e.Off = end
}

// insert puts a new extent where nothing is.
func (x *extents) insert(e *Extent) {
	*x = slices.Insert(*x, x.find(e.Off), e)
}

// put writes p at off. p must not cross a multiple of BlockSize. It returns
// the extent that now holds the bytes.
func (x *extents) put(mem Memory, off uint32, p []byte, stamp uint64, now int64) *Extent {
	end := off + uint32(len(p))
	i := x.find(off)
	if i < len(*x) {
		if e := (*x)[i]; e.kind == written && e.Off <= off && end <= e.end() {
			copy(e.Data[off-e.Off:], p)
			return e
		}
	}
	old := x.replace(off, end)
	i = x.find(off)
	if i > 0 {
		if e := (*x)[i-1]; e.kind == written && e.end() == off && e.Off/BlockSize == off/BlockSize {
			e.grow(mem, p)
			e.inherit(&old)
			return e
		}
	}
	buf := borrow(mem, len(p))
	e := &Extent{Off: off, Len: uint32(len(p)), buf: buf, Data: buf.Bytes[:len(p)], stamp: stamp, born: now}
	copy(e.Data, p)
	e.inherit(&old)
	*x = slices.Insert(*x, i, e)
	return e
}

func borrow(mem Memory, n int) *Buffer {
	b := mem.Get(n)
	b.users = 1
	return b
}

// grow appends p, into a larger buffer if need be.
func (e *Extent) grow(mem Memory, p []byte) {
	need := len(e.Data) + len(p)
	if need > cap(e.Data) {
		buf := borrow(mem, min(max(need, 4*len(e.Data)), BlockSize))
		data := buf.Bytes[:len(e.Data)]
		copy(data, e.Data)
		e.buf.Release()
		e.buf, e.Data = buf, data
	}
	e.Data = append(e.Data, p...)
	e.Len = uint32(len(e.Data))
}

// covers reports whether any extent has a byte of off..end.
func (x extents) covers(off, end uint32) bool {
	i := x.find(off)
	return i < len(x) && x[i].Off < end
}

// fill is Extent.fill for all extents.
func (x extents) fill(gaps []Gap, base uint32, p []byte) []Gap {
	for i := x.find(base); i < len(x) && x[i].Off < base+uint32(len(p)); i++ {
		gaps = x[i].fill(gaps, base, p)
	}
	return gaps
}

// Gap is a run of bytes that no extent covers.
type Gap struct{ Off, End uint32 }

// fill copies what e holds of the gaps into p, which begins at chunk offset
// base, and returns the gaps that are left.
func (e *Extent) fill(gaps []Gap, base uint32, p []byte) []Gap {
	for i := 0; i < len(gaps); i++ {
		g := gaps[i]
		if !e.overlaps(g.Off, g.End) {
			continue
		}
		lo, hi := max(g.Off, e.Off), min(g.End, e.end())
		if e.kind != written {
			clear(p[lo-base : hi-base])
		} else {
			copy(p[lo-base:hi-base], e.Data[lo-e.Off:])
		}
		var left [2]Gap
		k := 0
		if g.Off < lo {
			left[k], k = Gap{g.Off, lo}, k+1
		}
		if hi < g.End {
			left[k], k = Gap{hi, g.End}, k+1
		}
		gaps = slices.Replace(gaps, i, i+1, left[:k]...)
		i += k - 1
	}
	return gaps
}
