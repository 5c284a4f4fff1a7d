package writeback

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
)

// extentsModel is what extents must be equal to: a plain array, and which of its
// bytes were written.
type extentsModel struct {
	x     extents
	sent  []*Extent
	mem   *pool
	bytes []byte
	have  []bool
}

// pool counts the buffers that are lent.
type pool struct {
	lent int
	free map[int][]*Buffer
}

func (p *pool) Get(n int) *Buffer {
	size := 4096
	for size < n {
		size *= 4
	}
	p.lent++
	list := p.free[size]
	if len(list) == 0 {
		return &Buffer{Bytes: make([]byte, size), Owner: p}
	}
	p.free[size] = list[:len(list)-1]
	return list[len(list)-1]
}

func (p *pool) Put(b *Buffer) {
	p.lent--
	if p.free == nil {
		p.free = make(map[int][]*Buffer)
	}
	p.free[len(b.Bytes)] = append(p.free[len(b.Bytes)], b)
}

// step does one random thing to both.
func (m *extentsModel) step(rnd *rand.Rand, stamp uint64) {
	off := uint32(rnd.IntN(len(m.bytes)))
	if rnd.IntN(2) == 0 {
		off = off / 4096 * 4096
	}
	n := uint32(rnd.IntN(40000) + 1)
	if rnd.IntN(10) == 0 {
		n = uint32(rnd.IntN(BlockSize) + 1)
	}
	end := min(off+n, off/BlockSize*BlockSize+BlockSize)
	switch rnd.IntN(8) {
	case 0:
		m.x.cut(off, end)
		for i := off; i < end; i++ { // what was sent shows through
			m.bytes[i], m.have[i] = sentByte(m.sent, i)
		}
		return
	case 1:
		m.x.cut(off, end)
		m.x.insert(&Extent{Off: off, Len: end - off, kind: zeros})
		clear(m.bytes[off:end])
	case 2:
		if len(m.x) > 0 {
			i := rnd.IntN(len(m.x))
			m.sent = append(m.sent, m.x[i])
			m.x = append(m.x[:i:i], m.x[i+1:]...)
		}
		return
	default:
		p := make([]byte, end-off)
		for i := range p {
			p[i] = byte(rnd.Uint32())
		}
		m.x.put(m.mem, off, p, stamp, 0)
		copy(m.bytes[off:end], p)
	}
	for i := off; i < end; i++ {
		m.have[i] = true
	}
}

// check reads a random range from both.
func (m *extentsModel) check(t *testing.T, rnd *rand.Rand) {
	t.Helper()
	off := uint32(rnd.IntN(len(m.bytes) - 1))
	n := uint32(rnd.IntN(len(m.bytes)-int(off))) + 1
	w := &Chunk{dirty: m.x, sent: m.sent}
	got := bytes.Repeat([]byte{0xEE}, int(n))
	for _, g := range w.overlay(off, got) {
		for i := g.Off; i < g.End; i++ {
			if m.have[i] {
				t.Fatalf("byte %d is written but a gap", i)
			}
			got[i-off] = m.bytes[i]
		}
	}
	if !bytes.Equal(got, m.bytes[off:off+n]) {
		t.Fatalf("bytes %d..%d differ", off, off+n)
	}
	if w.covers(off, off+n) != anyOf(m.have[off:off+n]) {
		t.Fatalf("covers(%d,%d) is wrong", off, off+n)
	}
}

// TestExtentsModel compares random writes, cuts, zeros and reads with a plain array.
func TestExtentsModel(t *testing.T) {
	for seed := range seeds.Of(t, 12) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		const size = 3 * BlockSize
		m := &extentsModel{mem: &pool{}, bytes: make([]byte, size), have: make([]bool, size)}
		t.Logf("seed %d", seed)
		for stamp := range uint64(200) {
			m.step(rnd, stamp)
			checkSorted(t, m.x)
		}
		for range 50 {
			m.check(t, rnd)
		}
		for _, e := range append(m.x, m.sent...) {
			e.release()
		}
		if m.mem.lent != 0 {
			t.Fatalf("%d buffers are not given back", m.mem.lent)
		}
	}
}

func sentByte(sent []*Extent, at uint32) (byte, bool) {
	for i := len(sent) - 1; i >= 0; i-- {
		if e := sent[i]; e.overlaps(at, at+1) {
			if e.kind != written {
				return 0, true
			}
			return e.Data[at-e.Off], true
		}
	}
	return 0, false
}

func anyOf(list []bool) bool {
	for _, b := range list {
		if b {
			return true
		}
	}
	return false
}

func checkSorted(t *testing.T, x extents) {
	t.Helper()
	for i, e := range x {
		if e.Len == 0 || e.kind == written && int(e.Len) != len(e.Data) {
			t.Fatalf("extent %d has %d bytes of data for %d", i, len(e.Data), e.Len)
		}
		if i > 0 && x[i-1].end() > e.Off {
			t.Fatalf("extents %d and %d overlap", i-1, i)
		}
		if e.kind == written && e.Off/BlockSize != (e.end()-1)/BlockSize {
			t.Fatalf("extent %d..%d crosses a block", e.Off, e.end())
		}
	}
}
