package segment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// The index as it is on the disk: the records of the file of the directory, the maps, and what the superblock says of
// them. FORMAT.md is the text to this file.

// root is what the superblock says of the index. To write it is what makes a checkpoint count.
type root struct {
	checkpoint
	chain   uint32 // see pageWriter
	inexact bool   // see index

	// changed lists segments that may not be what the checkpoint says; anySegment stands for all. A segment
	// is here, durably, before it is opened or marked free, unless the checkpoint itself says to look at it.
	changed []uint32
}

const (
	rootAt      = 344 // byte of the superblock
	changedAt   = rootAt + checkpointSize + 12
	changedMost = (walAt - changedAt) / 4
	anySegment  = noSegment
)

func (r *root) put(b []byte) {
	r.checkpoint.put(b[rootAt:])
	le.PutUint32(b[rootAt+checkpointSize:], r.chain)
	if r.inexact {
		b[rootAt+checkpointSize+4] = 1
	}
	changed := r.changed
	if len(changed) > changedMost {
		changed = []uint32{anySegment}
	}
	le.PutUint32(b[changedAt-4:], uint32(len(changed)))
	for i, n := range changed {
		le.PutUint32(b[changedAt+4*i:], n)
	}
}

func (r *root) get(b []byte) error {
	*r = root{chain: le.Uint32(b[rootAt+checkpointSize:]), inexact: b[rootAt+checkpointSize+4]&1 != 0}
	n := int(le.Uint32(b[changedAt-4:]))
	if n > (scrubAt-changedAt)/4 { // as many as releases up to 0.5.0 wrote
		return fmt.Errorf("%d changed segments", n)
	}
	for i := range n {
		r.changed = append(r.changed, le.Uint32(b[changedAt+4*i:]))
	}
	return r.checkpoint.get(b[rootAt:])
}

// directoryName is the file of the directory with a number.
func directoryName(n uint64) string { return fmt.Sprintf("directory-%d", n) }

// directoryNumber is the number of a file of the directory.
func directoryNumber(name string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, "directory-"), 10, 64)
	return n, err == nil && directoryName(n) == name
}

// The kinds of records. Numbers are on disk. A record takes the place of earlier ones of its segment or chunk.
const (
	savesBegin   = iota + 1 // of a checkpoint: imports before it do not count
	savesSegment            // savedSegment
	savesChunk              // record
	savesGone               // a chunk has no record any more
	savesImport             // savedImport
)

// Bytes of records, without their lists.
const (
	savedSegmentSize = 80
	savedChunkSize   = 62
	savedGoneSize    = 9
)

// What a checkpoint knows of a segment. Numbers are on disk.
const (
	wasUnknown = iota
	wasBlank
	wasFree
	wasSealed // durably
	wasOpen
)

// framesTrimmed is the count of frames of a free segment that was trimmed. Releases up to 0.5.0 read it as a free
// segment that has had frames.
const framesTrimmed = 1<<32 - 1

// savedSegment is a row of the segment table.
type savedSegment struct {
	n                             uint32
	was, head                     uint8
	look                          bool // it may change without a word in root.changed
	frames, end                   uint32
	first, last, lsn, incarnation uint64
	live                          int64
	list                          blobs.Place // of its chunks, or else...
	chunks                        []chunk.ID  // ...they are here
	runs                          []run       // of shared bytes
	sharers                       []chunk.ID
	moved                         bool // not on the disk: this checkpoint has put the list where it is
	bad                           bool // not on the disk: its list stays in memory
}

// savedImport is a copy in the making.
type savedImport struct {
	id     chunk.ID
	number uint64
	extentMap
}

// extentMap is the content of a chunk outside of the index.
type extentMap struct {
	extents []extent
	sums    []uint32 // of all extents, one after the other
}

func sortedIDs(set map[chunk.ID]struct{}) []chunk.ID {
	ids := slices.AppendSeq(make([]chunk.ID, 0, len(set)), maps.Keys(set))
	slices.Sort(ids)
	return ids
}

func appendIDs(b []byte, ids []chunk.ID) []byte {
	b = le.AppendUint32(b, uint32(len(ids)))
	for _, id := range ids {
		b = le.AppendUint64(b, uint64(id))
	}
	return b
}

func appendPlace(b []byte, p blobs.Place) []byte {
	return le.AppendUint32(le.AppendUint32(le.AppendUint32(b, p.File), p.Off), p.Size)
}

// size is the most bytes that append takes.
func (g *savedSegment) size() int {
	return savedSegmentSize + 8*len(g.chunks) + 12*len(g.runs) + 8*len(g.sharers)
}

func (g *savedSegment) append(b []byte) []byte {
	look := uint8(0)
	if g.look {
		look = 1
	}
	b = append(b, savesSegment, g.was, g.head, look)
	b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, g.n), g.frames), g.end)
	for _, n := range [...]uint64{g.first, g.last, g.lsn, g.incarnation, uint64(g.live)} {
		b = le.AppendUint64(b, n)
	}
	b = appendIDs(appendPlace(b, g.list), g.chunks)
	b = le.AppendUint32(b, uint32(len(g.runs)))
	for _, r := range g.runs {
		b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, r.pos), r.end), r.refs)
	}
	return appendIDs(b, g.sharers)
}

func (r *record) append(b []byte) []byte {
	b = append(b, savesChunk, uint8(r.flags&(recAlive|recDead)))
	b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, uint64(r.id)), r.hide), r.base)
	for _, n := range [...]uint32{uint32(r.version), r.writes, r.length, r.attest, r.state, r.refs} {
		b = le.AppendUint32(b, n)
	}
	return appendPlace(b, r.place)
}

func appendGone(b []byte, id chunk.ID) []byte {
	return le.AppendUint64(append(b, savesGone), uint64(id))
}

func (x *index) appendImport(b []byte, imp *Import) []byte {
	b = le.AppendUint64(le.AppendUint64(append(b, savesImport), uint64(imp.id)), imp.number)
	return x.appendMap(b, &imp.body)
}

// appendMap saves the extents of a chunk, each with its sums.
func (x *index) appendMap(b []byte, of *body) []byte {
	b = le.AppendUint32(b, of.n)
	l := x.all(of)
	for i := range l {
		e := x.unpack(&l[i])
		for _, n := range [...]uint32{e.off, e.len, e.seg, e.pos, e.edge} {
			b = le.AppendUint32(b, n)
		}
		if e.shared() {
			b = le.AppendUint32(b, e.told)
		}
		for _, sum := range x.sumsOf(&e) {
			b = le.AppendUint32(b, sum)
		}
	}
	return b
}

// export returns the extents of b with their sums.
func (x *index) export(b *body) *extentMap {
	m := &extentMap{extents: x.unpacked(b)}
	for i := range m.extents {
		m.sums = append(m.sums, x.sumsOf(&m.extents[i])...)
	}
	return m
}

// readMap reads the map of a chunk in a store of so many segments.
func readMap(files *blobs.Files, p blobs.Place, id chunk.ID, segments, segSize uint32) (*extentMap, error) {
	b, err := files.Read(p, uint64(id))
	if err != nil {
		return nil, err
	}
	return decodeMap(b, segments, segSize)
}

func decodeMap(b []byte, segments, segSize uint32) (*extentMap, error) {
	d := decoder{b: b, segments: segments, segSize: segSize}
	m := d.extentMap()
	return &m, d.end()
}

// decoder takes records apart, and refuses what cannot be. After the first error all that it returns is zero.
type decoder struct {
	b                 []byte
	segments, segSize uint32 // of the store
	err               error
}

func (d *decoder) fail(err error) { d.b, d.err = nil, cmp.Or(d.err, err) }

// end is the error of a row of bytes that is to be used up.
func (d *decoder) end() error {
	if len(d.b) > 0 {
		d.fail(fmt.Errorf("%d bytes behind the last record", len(d.b)))
	}
	return d.err
}

var noBytes [8]byte

func (d *decoder) take(n int) []byte {
	if len(d.b) < n {
		d.fail(errShort)
		return noBytes[:]
	}
	b := d.b
	d.b = b[n:]
	return b
}

func (d *decoder) uint8() uint8   { return d.take(1)[0] }
func (d *decoder) uint32() uint32 { return le.Uint32(d.take(4)) }
func (d *decoder) uint64() uint64 { return le.Uint64(d.take(8)) }

// count takes the length of a list whose elements have at least size bytes.
func (d *decoder) count(size int) int {
	n := int(d.uint32())
	if n > len(d.b)/size {
		d.fail(errShort)
		return 0
	}
	return n
}

// segment takes the number of one, or noSegment.
func (d *decoder) segment() uint32 {
	n := d.uint32()
	if n >= d.segments && n != noSegment {
		d.fail(fmt.Errorf("segment %d of %d", n, d.segments))
	}
	return n
}

func (d *decoder) place() blobs.Place {
	return blobs.Place{File: d.uint32(), Off: d.uint32(), Size: d.uint32()}
}

func (d *decoder) ids() []chunk.ID {
	ids := make([]chunk.ID, d.count(8))
	for i := range ids {
		if ids[i] = chunk.ID(d.uint64()); i > 0 && ids[i] <= ids[i-1] {
			d.fail(fmt.Errorf("chunk %v behind %v", ids[i], ids[i-1]))
		}
	}
	return ids
}

func (d *decoder) savedSegment() savedSegment {
	g := savedSegment{was: d.uint8(), head: d.uint8(), look: d.uint8() != 0, n: d.segment(), frames: d.uint32(), end: d.uint32(),
		first: d.uint64(), last: d.uint64(), lsn: d.uint64(), incarnation: d.uint64(), live: int64(d.uint64()), list: d.place(), chunks: d.ids()}
	end := uint32(0)
	for range d.count(12) {
		r := run{pos: d.uint32(), end: d.uint32(), refs: d.uint32()}
		if r.pos < end || r.end <= r.pos {
			d.fail(fmt.Errorf("segment %d: shared bytes %d..%d", g.n, r.pos, r.end))
		}
		g.runs, end = append(g.runs, r), r.end
	}
	if g.sharers = d.ids(); g.n == noSegment || g.was > wasOpen || g.head >= heads {
		d.fail(fmt.Errorf("segment %d in condition %d, of head %d", g.n, g.was, g.head))
	}
	return g
}

func (d *decoder) record() record {
	return record{flags: uint16(d.uint8()) & (recAlive | recDead), id: chunk.ID(d.uint64()), hide: d.uint64(), base: d.uint64(),
		version: chunk.Version(d.uint32()), writes: d.uint32(), length: d.uint32(), attest: d.segment(), state: d.segment(),
		refs: d.uint32(), place: d.place()}
}

func (d *decoder) savedImport() *savedImport {
	return &savedImport{id: chunk.ID(d.uint64()), number: d.uint64(), extentMap: d.extentMap()}
}

func (d *decoder) extentMap() extentMap {
	m := extentMap{extents: make([]extent, d.count(20))}
	end := uint64(0)
	for i := range m.extents {
		e := extent{off: d.uint32(), len: d.uint32(), seg: d.segment(), pos: d.uint32(), edge: d.uint32()}
		if e.shared() {
			e.told = d.segment()
		}
		pre, post, next := uint64(e.pre()), uint64(e.post()), uint64(e.off)+uint64(e.len)
		if e.len == 0 || uint64(e.off) < end || next+post > chunk.Size || pre > uint64(e.off) || pre > uint64(e.pos) ||
			e.edge&^(extentZero|extentShared|1<<24-1) != 0 || e.zero() && e.shared() ||
			!e.zero() && (e.seg == noSegment || uint64(e.pos)+uint64(e.len)+post > uint64(d.segSize)) {
			d.fail(fmt.Errorf("extent of %d bytes at %d in segment %d at %d", e.len, e.off, e.seg, e.pos))
		}
		if d.err != nil {
			return extentMap{}
		}
		k := int(e.pieces())
		if b := d.take(4 * k); d.err == nil {
			m.sums = appendStored(m.sums, b, k)
		}
		m.extents[i], end = e, next
	}
	return m
}

// directoryReader takes the records of the directory.
type directoryReader interface {
	begin()
	segment(g *savedSegment)
	chunk(r *record)
	gone(id chunk.ID)
	imported(imp *savedImport)
}

// records hands the records of a page of the directory over.
func (d *decoder) records(to directoryReader) error {
	var r record // one for all, since it goes to the heap
	for len(d.b) > 0 {
		switch kind := d.uint8(); kind {
		case savesBegin:
			to.begin()
		case savesSegment:
			if g := d.savedSegment(); d.err == nil {
				to.segment(&g)
			}
		case savesChunk:
			if r = d.record(); d.err == nil {
				to.chunk(&r)
			}
		case savesGone:
			if id := chunk.ID(d.uint64()); d.err == nil {
				to.gone(id)
			}
		case savesImport:
			if imp := d.savedImport(); d.err == nil {
				to.imported(imp)
			}
		default:
			d.fail(fmt.Errorf("record of kind %d", kind))
		}
	}
	return d.err
}

// readDirectory reads the file of the directory, as far as a root counts it.
func readDirectory(pages *pageReader, of *root, segSize uint32, to directoryReader) error {
	err := pages.each(func(kind uint8, records []byte) error {
		if kind != pageDirectory {
			return fmt.Errorf("page of kind %d", kind)
		}
		d := decoder{b: records, segments: of.segments, segSize: segSize}
		return d.records(to)
	})
	if err == nil && pages.chain != of.chain {
		err = fmt.Errorf("its pages have the checksum %08x, the superblock says %08x", pages.chain, of.chain)
	}
	return err
}

// directoryCount counts the records of a directory.
type directoryCount struct{ checkpoints, segments, chunks int }

func (c *directoryCount) begin()                { c.checkpoints++ }
func (c *directoryCount) segment(*savedSegment) { c.segments++ }
func (c *directoryCount) chunk(*record)         { c.chunks++ }
func (c *directoryCount) gone(chunk.ID)         { c.chunks++ }
func (c *directoryCount) imported(*savedImport) {}
