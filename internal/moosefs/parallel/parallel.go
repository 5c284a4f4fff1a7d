// Package parallel spreads calls that wait for a server over goroutines. Packages refresh and transfer call it. It has no
// state.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// Each calls a function for the numbers below n, in up to workers goroutines. The first error ends the others' context.
func Each(ctx context.Context, workers, n int, do func(ctx context.Context, i int) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	var group sync.WaitGroup
	for range min(workers, n) {
		group.Go(func() {
			for i := next.Add(1) - 1; i < int64(n) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if err := do(ctx, int(i)); err != nil {
					fail(err)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}
