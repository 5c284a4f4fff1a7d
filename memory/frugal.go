package memory

import (
	"context"
	"os"
	"runtime/debug"
)

// frugalHeadroom is the heap up to which a Frugal process lets as much garbage gather as it has live, in bytes.
const frugalHeadroom = 256 << 20

// Frugal has the garbage collector run earlier when the heap is large, until ctx ends. It is for a process whose heap is
// mostly a cache, and that shares its machine with the programs that it serves. GOGC turns it off.
func Frugal(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	go func() {
		for percent := 100; ; {
			select {
			case <-ctx.Done():
				return
			case <-nextCollection():
			}
			if want := frugalPercent(usage().live); want != percent {
				percent = want
				debug.SetGCPercent(percent)
			}
		}
	}()
}

// frugalPercent is GOGC for so many live bytes. It goes in steps, since a change stops the world.
func frugalPercent(live int64) int {
	return int(min(max(10*frugalHeadroom/max(live, 1), 3), 10)) * 10
}
