package shared

import (
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/stress/calls"
)

// blocks is the workload of a growing file, like the output of a parallel job. Concurrent calls use different blocks.
type blocks struct {
	growth
	base, size int64 // offset of the first block, and size of each
	locks      [128]sync.Mutex
	content    []byte
	used       atomic.Int64 // number of blocks in use
}

func newBlocks(f *file, random *rand.Rand) workload {
	page := int64(os.Getpagesize())
	if random.IntN(5) == 0 {
		f.base = chunk.Size - 4*page
	}
	b := &blocks{base: f.base, size: []int64{1000, page, 2 * page, 9 * page}[random.IntN(4)]}
	b.content = make([]byte, b.size*int64(len(b.locks)))
	if b.size%page != 0 { // a store would write whole pages, and so touch other blocks
		f.rows = f.rows.Where(func(r *calls.Row) bool { return r.Effect != calls.Store })
	}
	return b
}

func (b *blocks) step(p *program) error {
	r := p.draw(calls.Write, calls.Write, calls.Write, calls.Write, calls.Allocate, calls.Allocate, calls.Zero, calls.Punch, calls.Store,
		calls.Copy, calls.Read, calls.Read, calls.Read, calls.Load, calls.Stat, calls.SeekEnd, calls.Keep, calls.Fail)
	extends := r.Effect == calls.Write || r.Effect == calls.Allocate || r.Effect == calls.Zero || r.Effect == calls.Copy
	index := max(b.used.Load()-p.random.Int64N(5), 0)
	if extends && r.Effect != calls.Copy && p.random.IntN(3) > 0 {
		index = b.used.Add(1)
	}
	index %= int64(len(b.locks))
	b.locks[index].Lock()
	defer b.locks[index].Unlock()

	begin, inside, n := b.base+index*b.size, int64(0), b.size
	if r.Effect == calls.Copy || p.random.IntN(2) == 0 {
		inside = p.random.Int64N(b.size)
		n = 1 + p.random.Int64N(b.size-inside)
	}
	a := p.args(r, begin+inside, n)
	if r.Effect == calls.Copy {
		if a.From, a.N = begin, min(n, inside, b.least.Load()-begin); a.N <= 0 {
			return nil
		}
	}
	if extends {
		raise(&b.most, a.Off+a.N)
		defer raise(&b.least, a.Off+a.N)
	}
	got, err := b.do(p, r, a)
	if err != nil {
		return err
	}
	part := b.content[a.Off-b.base:][:a.N]
	switch r.Effect {
	case calls.Write, calls.Store:
		copy(part, a.Data[:got.N])
	case calls.Copy:
		copy(part, b.content[a.From-b.base:])
	case calls.Zero, calls.Punch:
		clear(part)
	}
	return compare(a.Off, got.Data, part[:len(got.Data)])
}

func (b *blocks) check(content []byte) error {
	return compare(b.base, content, b.content[:max(b.least.Load()-b.base, 0)])
}

func raise(v *atomic.Int64, to int64) {
	for old := v.Load(); old < to && !v.CompareAndSwap(old, to); {
		old = v.Load()
	}
}
