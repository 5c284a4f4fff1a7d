// Package caller knows for whom a call of package client is made. The context of the
// call carries it, through all packages below client; there need not be anybody.
// It owns no state.
package caller

import (
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/status"
)

// Caller is whom a call is made for. The calls of package client ask their context for
// it, with Key{}.
type Caller interface {
	// Waits is called each time before a call waits for something: an answer of a
	// server, a capability, memory, a disk. It must return quickly and may be called more
	// than once, with locks of the client held. It lets a caller that answers many
	// requests on one goroutine make another one only when that is needed.
	Waits()
	// WaitsDisk is called in its place before a read from a disk of this host, which
	// mostly ends before another goroutine would have begun, and HasRead behind it.
	WaitsDisk()
	HasRead()
	// Over is closed when nobody wants to know what became of a call, though it may
	// have been carried out.
	Over() <-chan struct{}
}

// Gatherer is what a Caller may also be that has several calls at hand. Their questions to a server then leave
// with one system call, and wake it once.
type Gatherer interface {
	// SendsLater is called before Waits by a call that has queued a question. true: the Gatherer flushes,
	// when it has begun the other calls and before it waits for anything itself.
	SendsLater(Flusher) bool
}

// Flusher is where questions are queued. It is comparable.
type Flusher interface{ Flush() }

// Send has a question leave that a call has queued, now or with those of other calls.
func Send(ctx context.Context, to Flusher) {
	if g, ok := Of(ctx).(Gatherer); !ok || !g.SendsLater(to) {
		to.Flush()
	}
}

// Key is the key of a context's Caller.
type Key struct{}

// ErrKilled is the error of a context whose program is being killed: it is not to wait any
// longer. Of a change that a master may know already the call still returns what became of
// it, unless the Caller is Over: until then everybody else here has to reckon with both.
var ErrKilled = errors.New("the program is being killed")

// Of returns the Caller of a context, or nil.
func Of(ctx context.Context) Caller {
	c, _ := ctx.Value(Key{}).(Caller)
	return c
}

// Waits tells the Caller that a call begins to wait.
func Waits(ctx context.Context) {
	if c := Of(ctx); c != nil {
		c.Waits()
	}
}

// ReadDisk carries out a read from a disk of this host.
func ReadDisk(ctx context.Context, read func() error) error {
	c := Of(ctx)
	if c == nil {
		return read()
	}
	c.WaitsDisk()
	defer c.HasRead()
	return read()
}

// Killed says whether the program for which a call is made is being killed.
func Killed(ctx context.Context) bool { return errors.Is(ctx.Err(), ErrKilled) }

// Sleep returns false when ctx or over ended first.
func Sleep(ctx, over context.Context, d time.Duration) bool {
	Waits(ctx)
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
	case <-over.Done():
	}
	return false
}

// Error is the error of the dictionary for a context that is over.
func Error(ctx context.Context) error {
	why := context.Cause(ctx)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(why, context.DeadlineExceeded) {
		return status.Timeout
	}
	if status.CodeOf(why) == status.LockedOut {
		return why
	}
	return status.Interrupted
}

// Closed is the error of a client that is closed.
func Closed() error { return status.Errorf(status.Closed, "the client is closed") }

// Ended is the error of a client whose context is over: it is closed, or locked out.
func Ended(client context.Context) error {
	if why := context.Cause(client); status.CodeOf(why) == status.LockedOut {
		return why
	}
	return Closed()
}
