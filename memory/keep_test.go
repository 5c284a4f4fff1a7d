package memory

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

// alone runs a test in a process of its own, since the collector belongs to the process; false: this is its parent.
func alone(t *testing.T, env ...string) bool {
	t.Helper()
	if os.Getenv("MEMORY_TEST_CHILD") != "" {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(append(os.Environ(), "MEMORY_TEST_CHILD=1", "GOGC=100", "GOMEMLIMIT=off"), env...)
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
	return false
}

type node struct {
	next *node
	_    [1016]byte
}

var sink *node

// allocate makes so many MiB of small objects, keeps them or not, and counts the collections meanwhile.
func allocate(mib int, keep bool) (list *node, collections uint32) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range mib << 10 {
		if sink = (&node{next: list}); keep {
			list = sink
		}
		if i%256 == 0 {
			runtime.Gosched() // as a daemon does, which waits for requests
		}
	}
	runtime.ReadMemStats(&after)
	return list, after.NumGC - before.NumGC
}

// TestTreeBeyondItsShare: with more than its share of memory outside of the heap, a process collects no more often
// than one that has plenty.
func TestTreeBeyondItsShare(t *testing.T) {
	if !alone(t) {
		return
	}
	heap, _ := allocate(4, true)
	_, plenty := allocate(128, false)
	Keep(t.Context(), func() int64 { return Available() * 3 / 4 }, nil)
	_, short := allocate(128, false)
	if t.Logf("%d collections, with plenty of memory %d", short, plenty); short > 2*plenty {
		t.Fail()
	}
	runtime.KeepAlive(heap)
}

// TestHeapBeyondItsShare: a heap that grows past the limit, as a chunkserver's index while it is loaded, is collected
// a few times for each doubling. When it has shrunk the limit holds again.
func TestHeapBeyondItsShare(t *testing.T) {
	if !alone(t, "GOMEMLIMIT=32MiB") {
		return
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	may := Keep(ctx, nil, nil)
	heap, n := allocate(128, true)
	if t.Logf("%d collections", n); n > 40 || may() != 32<<20 {
		t.Errorf("it may use %d", may())
	}
	await := func(what string, ok func(limit int64) bool) {
		for end := time.Now().Add(time.Minute); !ok(debug.SetMemoryLimit(-1)); runtime.GC() {
			if time.Now().After(end) {
				t.Fatalf("%s the limit stays at %d", what, debug.SetMemoryLimit(-1))
			}
		}
	}
	await("with a large heap", func(limit int64) bool { return limit > 150<<20 })
	runtime.KeepAlive(heap)
	sink = nil
	await("without", func(limit int64) bool { return limit < 40<<20 })
}

// TestWithinItsShare: where there is room, the limit is half of the memory less what lies outside of the heap.
func TestWithinItsShare(t *testing.T) {
	if !alone(t) {
		return
	}
	outside := Available() / 8
	may := Keep(t.Context(), func() int64 { return outside }, nil)
	if limit := debug.SetMemoryLimit(-1); limit != may()-outside || may() != Available()/2 {
		t.Errorf("limit %d, it may use %d of %d", limit, may(), Available())
	}
}
