package segment

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/status"
)

func newCache(size int64) *blockcache.Cache {
	c, err := blockcache.New(size)
	if err != nil {
		panic(err)
	}
	return c
}

// cachedSpindle is a hard disk with a read cache.
func cachedSpindle(t *testing.T, c *blockcache.Cache) *spindle {
	p := newSpindle(t, engine.HDD)
	p.must(p.ahead.shared.open(c))
	return p
}

func (p *spindle) dropCache() {
	c := &p.ahead.shared
	c.cache.Clear()
	c.unread = 0
}

// noStaleBlock fails if a read had to be repeated: checksums would hide a stale block from get.
func (p *spindle) noStaleBlock() {
	p.t.Helper()
	if n := p.stat.again.Get(); n != 0 {
		p.t.Errorf("%d reads got wrong bytes at first", n)
	}
}

func TestSecondReadIsFree(t *testing.T) {
	const size = 4 * spindleRun
	p, rnd := newSpindle(t, engine.HDD), rand.New(rand.NewPCG(1, 1))
	p.streams(2, size)
	inTurns(2, size, p.get)
	hits, demand := p.stat.cacheHits.Get(), p.sched.demand
	n := p.ops(func() {
		for range 100 {
			p.get(1, rnd.IntN(size/2), 1+rnd.IntN(spindlePart))
		}
	})
	if hits = p.stat.cacheHits.Get() - hits; n.Reads != 0 || hits != 100 || p.sched.demand != demand {
		t.Errorf("100 reads have %d hits, cost %+v, and count as %d ns of the disk", hits, n, p.sched.demand-demand)
	}
}

// plan begins a read of the first chunk, and returns what ends it.
func (p *spindle) plan(off, n uint32) (end func()) {
	r := readers.Get().(*reader)
	r.off, r.buf, r.alone = off, make([]byte, n), true
	p.mu.Lock()
	p.gather(p.index.find(1).extents(), off, off+n, r)
	p.planRead(1, r)
	p.unlock()
	return func() {
		defer r.recycle()
		p.must(r.run())
		if p.letGo(r); !bytes.Equal(r.buf, p.want[1][off:off+n]) {
			p.t.Errorf("%d bytes at %d differ", n, off)
		}
	}
}

func TestReadersShareOneRead(t *testing.T) {
	for _, size := range []uint32{100, spindlePart} {
		p := newSpindle(t, engine.HDD)
		p.streams(1, spindleRun)
		first, second := p.plan(spindlePart, size), p.plan(spindlePart, size)
		if n := p.ops(func() { first(); second() }); n.Reads != 1 {
			t.Errorf("two readers of %d bytes cost %+v", size, n)
		}
		evicted := p.plan(spindlePart, size)
		p.dropCache()
		if n := p.ops(evicted); n.Reads != 1 {
			t.Errorf("%d bytes that were evicted during their read cost %+v", size, n)
		}
	}
}

func TestHotSetOutlivesScans(t *testing.T) {
	const cache, hot, chunks = 4 << 20, 2 << 20, 21
	p := cachedSpindle(t, newCache(cache))
	p.streams(chunks, hot)
	readHot := func() { inTurns(1, hot, p.get) }
	readHot()
	readHot()
	scan := func(what string, read func(id chunk.ID, off, n int)) {
		n := p.ops(func() {
			for id := chunk.ID(2); id <= chunks; id++ {
				inTurns(1, hot, func(_ chunk.ID, off, n int) { read(id, off, n) })
			}
		})
		if n.BytesRead > 11*cache {
			t.Errorf("%s of ten times the cache costs %+v", what, n)
		}
		if n := p.ops(readHot); n.Reads != 0 {
			t.Errorf("after %s the hot set costs %+v", what, n)
		}
	}
	scan("a backup", p.get)
	buf := make([]byte, spindlePart)
	scan("a repair", func(id chunk.ID, off, _ int) {
		for range 2 {
			_, err := Repair{p.Store}.Read(id, 1, 1, uint32(off), buf, nil)
			p.must(err)
		}
	})
	for _, g := range p.segs {
		if g.state == segSealed {
			p.scrub.scrubSegment(g.n, func(int) bool { return true })
			if runs, _ := p.cleaner.runsOf(g, []chunk.ID{1}); len(runs) == 0 {
				p.picker.evict(g)
			}
		}
	}
	for p.stat.moved.Get() < 2*cache && p.cleaner.clean() {
	}
	if n := p.ops(readHot); n.Reads != 0 || p.stat.moved.Get() < 2*cache {
		t.Errorf("after a scrub and the cleaning of %d bytes the hot set costs %+v", p.stat.moved.Get(), n)
	}
}

func TestFlippedBitInTheCache(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.streams(1, spindlePart)
	read := func() { p.get(1, 0, spindlePart) }
	read()
	c, page := &p.ahead.shared, make([]byte, blockSize)
	for _, g := range p.segs {
		if c.cache.Get(c.key(g), spindlePart/2, page) {
			page[7] ^= 1
			c.cache.Put(c.key(g), spindlePart/2, page)
		}
	}
	read()
	read()
	if n := p.ops(read); n.Reads != 0 || p.stat.again.Get() != 1 || p.stat.corrupt.Get() != 0 || len(p.Events()) != 0 {
		t.Errorf("%d repeated reads, %d corrupt ones, %d events; then %+v",
			p.stat.again.Get(), p.stat.corrupt.Get(), len(p.Events()), n)
	}
}

func TestCacheHidesNoDamage(t *testing.T) {
	p, buf := newSpindle(t, engine.HDD), make([]byte, 6000)
	p.smallFiles(100)
	for _, id := range []chunk.ID{5, 50} {
		p.get(id, 0, 6000)
		p.must(p.ReadMedium(id, 1, 0, buf))
		list, _, err := p.Places(id, 1, 1, 0, 6000, 1, nil, nil)
		p.must(err)
		p.disk.Flip(list[0].File.Name(), list[0].At+10, 1)
		p.get(id, 0, 6000)
	}
	idle(p.Store, p.disk, mediumTicks)
	if err := p.ReadMedium(5, 1, 0, buf); !errors.Is(err, status.Corrupt) {
		t.Errorf("the medium reads with %v", err)
	}
	p.scrub.scrubSegment(0, func(int) bool { return true })
	if _, err := p.Read(50, 1, 1, 0, buf, nil); len(p.Events()) != 2 || !errors.Is(err, status.Corrupt) {
		t.Errorf("after a scrub there are %d events, and a read ends with %v", len(p.Events()), err)
	}
}

// TestCachedTail reads the end of a segment while it grows, while frames are in flight, and when one has failed.
func TestCachedTail(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.must(p.put(1, 0, 1000).Wait())
	for i := range 60 {
		if i == 30 {
			p.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Write, engine.WriteSync}, Times: 1})
		}
		next := p.put(1, (i+1)*blockSize, 1000)
		p.get(1, i*blockSize, 1000)
		p.must(next.Wait())
	}
	if p.noStaleBlock(); p.frames.retired != 1 {
		t.Errorf("%d segments are retired", p.frames.retired)
	}
}

// TestCacheKeys: neither another disk nor an earlier incarnation lends a segment its blocks. Those of the latter are
// there if a prefetch ends after the segment was emptied.
func TestCacheKeys(t *testing.T) {
	c := newCache(4 << 20)
	for id := range chunk.ID(2) {
		p := cachedSpindle(t, c)
		c.Put(p.ahead.shared.key(p.segs[0]), 0, make([]byte, spindlePart))
		p.must(p.put(id+1, 0, 6000).Wait())
		p.get(id+1, 0, 6000)
		p.noStaleBlock()
	}
}

// TestDisksShareReadAhead: a cache that is full of hot blocks keeps all that its stores may read ahead together.
func TestDisksShareReadAhead(t *testing.T) {
	const size = 4 << 20
	c := newCache(size)
	c.Put(blockcache.Segment{}, 0, make([]byte, size))
	for range 2 {
		c.Touch(blockcache.Segment{}, 0, size, false)
	}
	disks := []*sharedReads{{buffers: size / 2}, {buffers: size / 2}, {buffers: size / 2}}
	for _, d := range disks {
		if err := d.open(c); err != nil {
			t.Fatal(err)
		}
	}
	n := disks[0].budget() &^ (blockcache.BlockSize - 1)
	for _, d := range disks {
		c.Put(blockcache.Segment{Disk: d.disk}, 0, make([]byte, n))
	}
	if n < size/4 || !c.Has(blockcache.Segment{Disk: disks[0].disk}, 0, uint32(n)) {
		t.Errorf("a budget of %d bytes is too small, or the cache has not kept them", n)
	}
	disks[1].close()
	disks[2].close()
	if c.SetLimit(c.Needed()); disks[0].budget() != size/2 {
		t.Errorf("the last store has a budget of %d bytes", disks[0].budget())
	}
}

func TestBadSectorCostsItsNeighbourOnce(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.streams(1, spindleRun)
	list, _, err := p.Places(1, 1, 1, spindlePart/2, blockSize, 1, nil, nil)
	p.must(err)
	p.disk.Inject(sim.Fault{Effect: sim.Fail, File: list[0].File.Name(), Off: list[0].At ^ blockSize, Len: 1})
	for want := range uint64(2) {
		for range 5 {
			p.dropCache()
			p.ahead.readers = [readStreams]readStream{}
			p.get(1, spindlePart/2, blockSize)
		}
		if n := p.stat.again.Get(); n != want+1 {
			t.Fatalf("%d reads have met the bad sector, want %d", n, want+1)
		}
		p.sched.ticks += narrowTicks
	}
}

func TestReadMediumDropsItsOwnBlock(t *testing.T) {
	p, buf := newSpindle(t, engine.HDD), make([]byte, spindlePart)
	p.streams(1, spindlePart)
	p.get(1, 0, spindlePart)
	c, r := &p.ahead.shared, &reader{purpose: purpose{medium: true}}
	p.must(p.ReadMedium(1, 1, 0, buf))
	for _, g := range p.segs {
		c.cache.Put(c.keyFor(r, g), spindlePart/2, make([]byte, blockSize))
	}
	for range 2 {
		p.must(p.ReadMedium(1, 1, 0, buf))
	}
	if n := p.ops(func() { p.get(1, 0, spindlePart) }); n.Reads != 0 || p.stat.again.Get() != 1 {
		t.Errorf("%d repeated reads; then a client costs %+v", p.stat.again.Get(), n)
	}
}
