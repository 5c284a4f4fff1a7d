package segment

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/chunk"
)

// TestFilter: while a directory grows and churns, a reader without the lock misses no chunk, and few others pass.
func TestFilter(t *testing.T) {
	const chunks = 100_000
	var d directory
	var added atomic.Uint64
	var reader sync.WaitGroup
	reader.Go(func() {
		for i, n := uint64(0), uint64(0); n < chunks; i, n = i+7919, added.Load() {
			if n > 0 && d.filter.lacks(hashOf(chunk.ID(1+i%n))) {
				t.Errorf("chunk %d of %d is missed", 1+i%n, n)
				return
			}
		}
	})
	for id := chunk.ID(1); id <= chunks; id++ {
		d.add(id)
		added.Store(uint64(id))
		d.remove(d.add(chunks + id))
	}
	reader.Wait()
	passed := 0
	for id := chunk.ID(1); id <= chunks; id++ {
		if d.filter.lacks(hashOf(id)) {
			t.Fatalf("chunk %d is missed", id)
		}
		if !d.filter.lacks(hashOf(chunks + id)) {
			passed++
		}
	}
	if passed > chunks/50 {
		t.Errorf("%d of %d removed chunks pass", passed, chunks)
	}
}
