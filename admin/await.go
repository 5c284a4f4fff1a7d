package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/varvefs/varve/status"
)

const (
	// reportPatience is how long a question waits for reports of chunkservers, or for an entry of the changelog, that are
	// on their way. After that the operator is told what it waits for.
	reportPatience = 10 * time.Second

	firstPause   = 20 * time.Millisecond
	longestPause = 5 * time.Second
)

// await puts a question until its answer is not status.Again, or for patience. The tool waits, and not the master, so that
// nothing is done after the user has interrupted it.
func await[Answer, Args any](ctx context.Context, put put, what string, args Args, patience time.Duration) (*Answer, error) {
	end := time.Now().Add(patience)
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		answer, err := ask[Answer](ctx, put, what, args)
		if status.CodeOf(err) != status.Again || !time.Now().Before(end) {
			return answer, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w while waiting: %v", ctx.Err(), err)
		case <-time.After(min(pause, time.Until(end))):
		}
	}
}
