package cache

import (
	"context"
	"math"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/caller"
)

// forever is the limit of a poll that has none.
const forever = time.Duration(math.MaxInt64)

// poll waits for something in the kernel that sends no signal: until holds is true or done is closed, and at most for
// limit. The end of ctx does not end it: the step is also for the sake of other programs.
func poll(ctx context.Context, done <-chan struct{}, limit time.Duration, holds func() bool) {
	const shortest, longest = 50 * time.Microsecond, 5 * time.Millisecond
	for begin, pause := time.Now(), shortest; !holds(); pause = min(2*pause, longest) {
		if time.Since(begin) > limit {
			return
		}
		if caller.Waits(ctx); done == nil && pause < time.Millisecond { // no timer is that short
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(pause))), nil)
			continue
		}
		select {
		case <-done:
			return
		case <-time.After(pause):
		}
	}
}

// pollUntil is poll without a limit, which fails if ctx ends first.
func pollUntil(ctx context.Context, done <-chan struct{}, holds func() bool) (err error) {
	poll(ctx, done, forever, func() bool {
		if holds() {
			return true
		}
		if ctx.Err() != nil {
			err = caller.Error(ctx)
		}
		return err != nil
	})
	return err
}
