package memory

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

// lookEvery is how often limits are looked at: an operator, or an orchestrator, may change them.
const lookEvery = 5 * time.Second

// leastHeadroom is how many bytes a process may allocate between two collections, however short memory is.
const leastHeadroom = 8 << 20

// Keep has the garbage collector keep this process within what it may use, as far as it can, until
// ctx ends, and returns how much that is, in bytes, at any time. beside is how much memory lies outside
// of the Go heap and counts all the same; changed is called with what the process may use, before
// Keep returns and whenever that is another. Either may be nil. Whoever starts the process with
// GOMEMLIMIT says himself how much it is.
func Keep(ctx context.Context, beside func() int64, changed func(bytes int64)) (may func() int64) {
	told := debug.SetMemoryLimit(-1) // which only asks
	var now atomic.Int64
	look := func() {
		bytes := told
		if told == math.MaxInt64 {
			bytes = Available() / 2
		}
		if now.Swap(bytes) != bytes && changed != nil {
			changed(bytes)
		}
	}
	limit := told
	adjust := func() {
		u := usage()
		if beside != nil {
			u.outside = beside()
		}
		budget := now.Load()
		if told == math.MaxInt64 { // GOMEMLIMIT is about the runtime alone
			budget -= u.outside
		}
		// Setting the limit stops the world: small changes are not worth that.
		if want := max(budget, u.floor()); max(want-limit, limit-want) > want/64 {
			limit = want
			debug.SetMemoryLimit(limit)
		}
	}
	look()
	adjust()
	go func() {
		t := time.NewTicker(lookEvery)
		defer t.Stop()
		// A heap that grows, as when an index is loaded, reaches its limit long before the next tick.
		for collected := nextCollection(); ; adjust() {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
				look()
			case <-collected:
				collected = nextCollection()
			}
		}
	}()
	return now.Load
}

// nextCollection is closed after the next garbage collection.
func nextCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, done)
	return done
}

// needs are the bytes that no collection can free.
type needs struct {
	live     int64 // on the heap, by the last collection
	overhead int64 // of the runtime: stacks, metadata, unused parts of spans. They count for its limit
	outside  int64 // not the runtime's, as a master's tree
}

// floor is the lowest limit for the runtime. Under one that leaves no headroom the collector would run all the time
// and free nothing: tables that must be there, such as a master's tree or a chunkserver's index, get room.
func (n needs) floor() int64 {
	return n.live + n.overhead + max(leastHeadroom, n.live/4, n.outside/16)
}

// usage asks the runtime what it needs.
func usage() needs {
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(s)
	at := func(i int) int64 { return int64(s[i].Value.Uint64()) }
	return needs{live: at(0), overhead: at(1) - at(2) - at(3) - at(4)}
}
