package segment

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// encoder encodes the records of a directory again.
type encoder struct{ b []byte }

func (e *encoder) begin()                  { e.b = append(e.b, savesBegin) }
func (e *encoder) segment(g *savedSegment) { e.b = g.append(e.b) }
func (e *encoder) chunk(r *record)         { e.b = r.append(e.b) }
func (e *encoder) gone(id chunk.ID)        { e.b = appendGone(e.b, id) }

func (e *encoder) imported(v *savedImport) {
	x, imp := newIndex(func(uint32, int64) {}), &Import{id: v.id, number: v.number}
	x.unpackMap(&imp.body, &v.extentMap)
	e.b = x.appendImport(e.b, imp)
}

// sampleRecords has one record of each kind, and extents of each kind.
func sampleRecords(t testing.TB) []byte {
	var e encoder
	e.begin()
	g := savedSegment{n: 3, was: wasSealed, head: headBulk, look: true, frames: 4, end: 8192, first: 10, last: 13, lsn: 1000, incarnation: 999,
		live: 5000, list: blobs.Place{File: 1, Off: 2, Size: 3}, chunks: []chunk.ID{1, 9}, runs: []run{{pos: 4096, end: 8192, refs: 2}}, sharers: []chunk.ID{7}}
	e.segment(&g)
	e.chunk(&record{id: 7, flags: recAlive, hide: 900, base: 800, version: 5, writes: 6, length: 70000, attest: 1, state: noSegment, refs: 2,
		place: blobs.Place{File: 4, Off: 4096, Size: 100}})
	e.gone(8)
	if want := 1 + g.size() + savedChunkSize + savedGoneSize; len(e.b) > want {
		t.Errorf("records of %d bytes have %d", want, len(e.b))
	}
	e.imported(&savedImport{id: 5, number: 77, extentMap: extentMap{sums: []uint32{3, 1, 2, 4, 5}, extents: []extent{
		{off: 100, len: 50, seg: 1, pos: 4300, edge: 10 | 5<<12},
		{off: 8192, len: 8192, seg: 2, pos: 12288},
		{off: 20000, len: 9, seg: 1, edge: extentZero},
		{off: 40960, len: 4096, seg: 1, pos: 12288, edge: extentShared, told: 3},
		{off: 60000, len: 70, seg: 3, pos: 16000, edge: 100 | extentShared, told: noSegment},
	}}})
	return e.b
}

func TestDirectoryFormat(t *testing.T) {
	b := sampleRecords(t)
	golden(t, "directory", b)
	var again encoder
	d := decoder{b: b, segments: 4, segSize: minSegment}
	if err := d.records(&again); err != nil || !bytes.Equal(again.b, b) {
		t.Errorf("%v; encoded again as %x", err, again.b)
	}
}

func TestRootFormat(t *testing.T) {
	want := root{chain: 0xc4a1, inexact: true, changed: []uint32{5, 6}, checkpoint: checkpoint{generation: 2, lsn: 1000, at: 1010, bytes: 8192,
		pages: 2, segments: 16, durable: [heads]mark{{1, 2, 4096}, {3, 4, 8192}, {0, noSegment, 0}}}}
	b := make([]byte, blockSize)
	want.put(b)
	golden(t, "root", b[rootAt:])
	var got root
	if err := got.get(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v: %+v", err, got)
	}
}

// FuzzDirectory gives records of any bytes to the decoder. What it takes is encoded to something that it takes, too.
func FuzzDirectory(f *testing.F) {
	f.Add(sampleRecords(f))
	f.Fuzz(func(t *testing.T, b []byte) {
		var once, twice encoder
		if d := (decoder{b: b, segments: 4, segSize: minSegment}); d.records(&once) != nil {
			return
		}
		d := decoder{b: once.b, segments: 4, segSize: minSegment}
		if err := d.records(&twice); err != nil || !bytes.Equal(once.b, twice.b) {
			t.Errorf("%v; %x is encoded again as %x", err, once.b, twice.b)
		}
	})
}
