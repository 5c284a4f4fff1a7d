package blockcache

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
)

func newCache(t testing.TB, blocks int64) *Cache {
	c, err := New(blocks * BlockSize)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

var twoPages = make([]byte, 2*PageSize)

// read reads a block of its own segment in two pieces, and reports whether it was cached.
func (c *Cache) read(n int, background bool) (hit bool) {
	g := Segment{Number: uint32(n)}
	if hit = c.Has(g, 0, 2*PageSize); !hit {
		c.Put(g, 0, twoPages)
	}
	c.Touch(g, 0, 3000, background)
	c.Touch(g, 3000, 2*PageSize, background)
	return hit
}

// TestHotSetBesideScan: in the time between two reads of a hot block, the scan reads twice the cache.
func TestHotSetBesideScan(t *testing.T) {
	const size, hot = 1000, 500
	for name, scan := range map[string]func(c *Cache, n int){
		"a backup":           func(c *Cache, n int) { c.read(n, false) },
		"two repairs":        func(c *Cache, n int) { c.read(n, true); c.read(n, true) },
		"read-ahead in vain": func(c *Cache, n int) { c.Put(Segment{Number: uint32(n)}, 0, twoPages) },
	} {
		c, rnd, misses := newCache(t, size), rand.New(rand.NewPCG(1, 1)), 0
		for i := range 2 * hot {
			c.read(i%hot, false)
		}
		for i := range 30 * size {
			if scan(c, hot+i%(10*size)); i%4 == 0 && !c.read(rnd.IntN(hot), false) {
				misses++
			}
		}
		if misses > 0 {
			t.Errorf("beside %s the hot set has %d misses", name, misses)
		}
	}
}

// TestHotSetChanges: a set that is far larger than the small queue replaces the one before it, beside a scan.
func TestHotSetChanges(t *testing.T) {
	const size, hot = 1000, 600
	c, scanned := newCache(t, size), 1<<20
	for set := range 4 {
		hits := 0
		for range 12 {
			hits = 0
			for i := range hot {
				if scanned++; c.read(set*hot+i, false) {
					hits++
				}
				c.read(scanned, false)
			}
		}
		if hits < hot*9/10 {
			t.Errorf("set %d has %d hits of %d in its twelfth round", set, hits, hot)
		}
	}
}

func TestReadAheadWaitsForItsReader(t *testing.T) {
	const size = 100
	c, g := newCache(t, size), Segment{Disk: 1}
	for i := range 2 * size {
		c.read(i/2, false)
	}
	c.Put(g, 0, twoPages)
	for i := range 2 * size {
		if c.read(size+i, false); i < size && !c.Has(g, 0, 1) {
			t.Fatalf("a scan of %d blocks evicts it", i)
		}
	}
	if c.Has(g, 0, 1) {
		t.Error("it waits for ever")
	}
}

// TestBytes: whatever happens at the same time, Get has the right bytes or none.
func TestBytes(t *testing.T) {
	const size, pages = 40, 64
	c := newCache(t, size)
	var all sync.WaitGroup
	for n := range uint32(8) {
		all.Go(func() {
			g, rnd, hits := Segment{n & 1, n & 2, uint64(n & 4)}, rand.New(rand.NewPCG(1, uint64(n))), 0
			data, got := make([]byte, 2*pages*PageSize), make([]byte, 2*BlockSize)
			_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(data)
			for hits < 300 {
				off, length := rnd.Uint32N(pages*PageSize), 1+rnd.Uint32N(2*BlockSize)
				switch op := rnd.IntN(50); {
				case op == 0:
					c.SetLimit(rnd.Int64N(2 * size * BlockSize))
				case op < 5:
					if c.Drop(g, off, off+length); c.Has(g, off, off+1) {
						t.Error("a dropped byte is cached")
					}
				case op < 20:
					off &^= PageSize - 1
					c.Put(g, off, data[off:][:length&^(PageSize-1)])
				case c.Get(g, off, got[:length]):
					c.Touch(g, off, off+length, false)
					if hits++; !bytes.Equal(got[:length], data[off:][:length]) {
						t.Errorf("%+v: %d bytes at %d differ", g, length, off)
						return
					}
				}
			}
		})
	}
	all.Wait()
	if c.SetLimit(3 * BlockSize); c.Memory() > 3*BlockSize {
		t.Errorf("%d bytes under a limit of three blocks", c.Memory())
	}
}

// TestIndexMemory fills one shard of a cache of 100 GiB several times over.
func TestIndexMemory(t *testing.T) {
	const slots = 100 << 30 / maxShards / BlockSize
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before, s := heap(), &shard{limit: slots}
	s.init(nil, slots)
	for i := range uint64(10 * slots) {
		s.insert(key{block: i})
	}
	each := (heap() - before) / int64(s.slots())
	if t.Logf("%d bytes for a block", each); each > BlockSize/128 {
		t.Error("that is far more than documented")
	}
}

// BenchmarkHit is what a read of 4 KiB spends under the locks of shards.
func BenchmarkHit(b *testing.B) {
	const size = 256 << 20
	c, buf := newCache(b, 2*size/BlockSize), make([]byte, PageSize)
	for off := uint32(0); off < size; off += PageSize {
		c.Put(Segment{}, off, buf)
	}
	for b.Loop() {
		off := rand.Uint32N(size/PageSize) * PageSize
		c.Has(Segment{}, off, off+PageSize)
		c.Touch(Segment{}, off, off+PageSize, false)
		c.Get(Segment{}, off, buf)
	}
}
