// Package locks counts how often each call site takes a sync.Mutex or sync.RWMutex, and how long it holds it. Go's mutex
// profile has only contention, of which a small machine has little.
//
// Only the measuring binary of perf/locks/build calls Count, Held and Serve; package perf reads the Sites. The state is
// one table of atomics, since a lock here would count itself.
package locks

import (
	"encoding/json"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"net/http"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Path is where a daemon of the measuring binary has Serve.
const Path = "/debug/locks"

// oneIn holds is timed. If all were, a lock's time would include the clock readings of each lock inside it.
const oneIn = 8

// Site is what one call site has done.
type Site struct {
	Function string  `json:"function"`
	Line     string  `json:"line"` // file and number
	Count    int64   `json:"count"`
	Timed    int64   `json:"timed"`   // of Count; a read lock is never timed, since it excludes no other reader
	Hold     float64 `json:"hold_ns"` // the mean without the longest 1 %, in which a small machine has preempted the holder
	HoldAll  float64 `json:"hold_all_ns"`
}

// counter has the holds of a site by the logarithm of their length.
type counter struct {
	pc    atomic.Uintptr
	count atomic.Int64
	holds [40]struct{ count, ns atomic.Int64 }
}

// table is a hash table with room for several times the call sites that the program has.
var table [1 << 13]counter

func counterOf(pc uintptr) *counter {
	for i := pc; ; i++ {
		c := &table[i%uintptr(len(table))]
		if c.pc.Load() == 0 {
			c.pc.CompareAndSwap(0, pc)
		}
		if c.pc.Load() == pc {
			return c
		}
	}
}

// Count notes that the call which returns to pc takes a lock. It reports whether this hold is to be timed.
func Count(pc uintptr) bool {
	counterOf(pc).count.Add(1)
	return rand.Uint32()%oneIn == 0
}

// Held notes a timed hold.
func Held(pc uintptr, ns int64) {
	c := counterOf(pc)
	h := &c.holds[min(bits.Len64(uint64(ns)), len(c.holds)-1)]
	h.count.Add(1)
	h.ns.Add(ns)
}

// take returns what c has, and clears it.
func (c *counter) take() Site {
	frame, _ := runtime.CallersFrames([]uintptr{c.pc.Load()}).Next()
	s := Site{Function: frame.Function, Line: fmt.Sprintf("%s:%d", path.Base(frame.File), frame.Line), Count: c.count.Swap(0)}
	for i := range c.holds {
		s.Timed += c.holds[i].count.Load()
	}
	kept := s.Timed - (s.Timed+50)/100
	for i, left := 0, kept; i < len(c.holds); i++ {
		count, ns := c.holds[i].count.Swap(0), float64(c.holds[i].ns.Swap(0))
		if n := min(count, left); count > 0 && kept > 0 {
			s.Hold += ns / float64(count) * float64(n) / float64(kept)
			s.HoldAll += ns / float64(s.Timed)
			left -= n
		}
	}
	return s
}

// take returns the sites that have taken a lock since the last call.
func take() (sites []Site) {
	for i := range table {
		if c := &table[i]; c.count.Load() > 0 {
			sites = append(sites, c.take())
		}
	}
	return sites
}

// holdEmpty holds a lock for no time, so that its site measures the clock.
func holdEmpty() {
	var mu sync.Mutex
	for range 2000 * oneIn {
		mu.Lock()
		mu.Unlock() //nolint:staticcheck // empty on purpose
	}
}

// withoutClock takes the site of holdEmpty out, and subtracts its time from all others.
func withoutClock(sites []Site) []Site {
	var clock float64
	sites = slices.DeleteFunc(sites, func(s Site) bool {
		empty := strings.HasSuffix(s.Function, "locks.holdEmpty")
		if empty {
			clock = s.Hold
		}
		return empty
	})
	for i := range sites {
		s := &sites[i]
		s.Hold, s.HoldAll = max(s.Hold-clock, 0), max(s.HoldAll-clock, 0)
	}
	return sites
}

// Serve answers with the Sites since the last request, as JSON.
func Serve(w http.ResponseWriter, _ *http.Request) {
	holdEmpty()
	_ = json.NewEncoder(w).Encode(withoutClock(take())) // the client is gone
}
