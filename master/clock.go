package master

import (
	"time"

	"github.com/varvefs/varve/master/internal/walltime"
)

// clock is the time of the loop. A step sees the time at which its turn began.
type clock struct {
	hand   *hand // nil: the system's clock and timers
	begun  time.Time
	now    time.Time
	ticked time.Time

	steps   walltime.Guard
	guarded bool          // this master leads, and steps follows its clock
	skew    time.Duration // added to the wall clock, by tests
}

// hand is what a Manual has of its caller instead of the system's clock and timers.
type hand struct {
	clock func() time.Time
	after func(time.Duration, func())
}

// time is the wall clock.
func (c *clock) time() time.Time {
	if c.hand != nil {
		return c.hand.clock()
	}
	return time.Now()
}

// nanos is now in nanoseconds since the start.
func (c *clock) nanos() int64 { return int64(c.now.Sub(c.begun)) }

// wall is now in nanoseconds since 1970.
func (c *clock) wall() int64 { return c.now.UnixNano() + int64(c.skew) }

func (c *clock) reading() walltime.Reading {
	return walltime.Reading{Wall: c.wall(), Monotonic: c.nanos()}
}

// after runs f later, on any goroutine, unless stop is called before.
func (c *clock) after(d time.Duration, f func()) (stop func()) {
	if c.hand == nil {
		t := time.AfterFunc(d, f)
		return func() { t.Stop() }
	}
	over := false
	c.hand.after(d, func() {
		if !over {
			f()
		}
	})
	return func() { over = true }
}

// overdue records a tick, and returns how much later than tickTime after the last one it has come.
func (c *clock) overdue() time.Duration {
	late := c.now.Sub(c.ticked) - tickTime
	c.ticked = c.now
	return late
}
