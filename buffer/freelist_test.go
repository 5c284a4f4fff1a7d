package buffer

import (
	"math/rand/v2"
	"runtime"
	"testing"
)

// TestBurstsLeaveNoBlocksBehind: a few buffers that are always in use keep one block, however often bursts have mixed
// them with others.
func TestBurstsLeaveNoBlocksBehind(t *testing.T) {
	const busy, burst = 16, 256
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before, rng := live(), rand.New(rand.NewPCG(1, 2))
	var held [][]byte
	hold := func(n int) {
		rng.Shuffle(len(held), func(i, j int) { held[i], held[j] = held[j], held[i] })
		for _, b := range held {
			Put(b)
		}
		clear(held)
		for held = held[:0]; len(held) < n; {
			held = append(held, Get(hugeFrom))
		}
	}
	for round := range 5 {
		hold(burst)
		hold(busy)
		if grown := live() - before; grown > 3*hugePage {
			t.Fatalf("after burst %d, %d buffers of 64 KiB keep %d MiB", round, len(held), grown>>20)
		}
	}
	runtime.KeepAlive(held)
}

// TestFreeBuffersOfALiveBlockAreUsed: the collector takes no buffer away whose memory stays.
func TestFreeBuffersOfALiveBlockAreUsed(t *testing.T) {
	var l freeList
	held := carve(&l, hugeFrom)
	for range 3 {
		runtime.GC()
	}
	n := 1
	for l.get() != nil {
		n++
	}
	if n != hugePage/hugeFrom {
		t.Errorf("%d buffers are left of a block", n)
	}
	runtime.KeepAlive(held)
}
