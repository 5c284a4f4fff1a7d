package resolve

import (
	"cmp"
	"context"
	"time"
)

// Hedge tries one choice after the other, and begins the next when one has failed or has taken the time wait. It returns
// the first success, or else the first error. Later successes go to discard.
func Hedge[C, R any](ctx context.Context, choices []C, wait time.Duration, try func(context.Context, C) (R, error),
	discard func(R)) (none R, err error) {
	type outcome struct {
		result R
		err    error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes, over := make(chan outcome), make(chan struct{})
	defer close(over)
	attempt := func(c C) {
		result, err := try(ctx, c)
		select {
		case outcomes <- outcome{result, err}:
		case <-over:
			if err == nil {
				discard(result)
			}
		}
	}
	for left := len(choices); left > 0; {
		var next <-chan time.Time
		if len(choices) > 0 {
			go attempt(choices[0])
			choices, next = choices[1:], time.After(wait)
		}
		select {
		case <-next:
		case o := <-outcomes:
			if o.err == nil {
				return o.result, nil
			}
			left, err = left-1, cmp.Or(err, o.err)
		}
	}
	return none, err
}
