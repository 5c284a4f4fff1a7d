package client

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The servers enforce the limits of a credential. A mount that knows them only keeps its buffers to a fraction of a
// second of each: so programs run at an even rate, and little has to be written when another mount wants a file.

const (
	throttledParts = 4 // of a second
	// settlePatience is how long the answer to new limits waits for what was buffered before.
	settlePatience = 2 * time.Second
	// stalledAfter is how long a limit may hold all that is left to write: a large write takes 10 s under the lowest,
	// and the credential may have to pay for an exemption, or share the limit among many mounts.
	stalledAfter = 2 * time.Minute
)

// throttle has what bounds the buffers. Its mu is taken before their locks.
type throttle struct {
	mu      sync.Mutex
	machine limits.Limits
	rates   auth.Rates // the last that a master has announced
	conn    *link.Conn // on which they have come; nil: it has ended

	follow func(rate uint64) // see FollowWriteLimit
}

// forBuffers are the rates that bound the buffers. There are none between two connections, so that the buffers bridge a
// failover. mu is held.
func (t *throttle) forBuffers() auth.Rates {
	if t.conn == nil {
		return auth.Rates{}
	}
	return t.rates
}

// FollowWriteLimit has follow called with the write limit in bytes a second, now and whenever it may have changed.
// 0 is no limit. A limit outlasts the connection to the master. follow must not call the client.
func (c *Client) FollowWriteLimit(follow func(rate uint64)) {
	c.throttle.mu.Lock()
	defer c.throttle.mu.Unlock()
	c.throttle.follow = follow
	follow(c.throttle.rates.Write)
}

// serveThrottle answers wire.Throttle.
func (c *Client) serveThrottle(r *link.Request) {
	var m wire.Throttle
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	t, conn := &c.throttle, r.Conn()
	t.mu.Lock()
	first := t.conn != conn
	t.conn = conn
	t.setRates(m.Rates)
	c.resizeBuffers()
	t.mu.Unlock()
	if !c.spawn(func() {
		c.shrinkBuffers(m.Rates)
		if r.Reply(nil, nil, nil); first {
			c.unthrottleAfter(conn)
		}
	}) {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}

// shrinkBuffers waits until the buffers have no more than new limits allow.
func (c *Client) shrinkBuffers(r auth.Rates) {
	ctx, cancel := context.WithTimeout(c.ctx, settlePatience)
	defer cancel()
	for r.Write > 0 && c.budget.overWindow() || r.Ops > 0 && c.async.overWindow() {
		c.budget.press()
		if c.async.push(); !c.sleep(ctx, time.Millisecond) {
			return
		}
	}
}

// unthrottleAfter frees the buffers when conn has ended. A master announces limits before it answers a request on a new
// connection, so they are forgotten if an answer comes first.
func (c *Client) unthrottleAfter(conn *link.Conn) {
	select {
	case <-conn.Done():
	case <-c.ctx.Done():
	}
	t := &c.throttle
	t.mu.Lock()
	if t.conn == conn {
		t.conn = nil
		c.resizeBuffers()
	}
	t.mu.Unlock()
	forget := func(_ *session.Call, err error) { // on the read goroutine, as serveThrottle
		t.mu.Lock()
		defer t.mu.Unlock()
		if err == nil && t.conn == nil {
			t.setRates(auth.Rates{})
		}
	}
	for again := true; again; {
		err := c.ses.Do(c.ctx, &wire.StatFS{}, &wire.StatFSReply{}, forget)
		again = status.CodeOf(err) == status.Timeout && c.sleep(c.ctx, tick)
	}
}

// setRates follows the master's word. mu is held.
func (t *throttle) setRates(r auth.Rates) {
	if t.rates = r; t.follow != nil {
		t.follow(r.Write)
	}
}

// Limited reports whether the servers may hold requests back for a limit of the client's credential.
func (c *Client) Limited() bool {
	c.throttle.mu.Lock()
	defer c.throttle.mu.Unlock()
	return c.throttle.rates != auth.Rates{}
}

// OutlastLimits returns a context that ends with ctx. If the client is Limited, now or at the deadline of ctx, that
// deadline ends it only when nothing gets on any more: a limit must not cost accepted writes. That goes for a limit of
// reads, too, since the kernel writes the pages of a file only when those before them have been read.
func (c *Client) OutlastLimits(ctx context.Context) (context.Context, context.CancelFunc) {
	limited := c.Limited()
	progress := func() uint64 {
		ended, _ := c.async.progress()
		c.budget.mu.Lock()
		defer c.budget.mu.Unlock()
		return ended + c.budget.answers + c.activity.read.Load()
	}
	longer, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		defer cancel(context.Cause(ctx))
		if !limited && !c.Limited() {
			return
		}
		last, moved := progress(), time.Now()
		for ctx.Err() == context.DeadlineExceeded && c.ses.Alive() && time.Since(moved) < stalledAfter &&
			c.sleep(longer, time.Second) {
			if now := progress(); now != last {
				last, moved = now, time.Now()
			}
		}
	})
	return longer, func() { stop(); cancel(nil) }
}

// resizeBuffers applies the limits of the machine and of the credential. throttle.mu is held.
func (c *Client) resizeBuffers() {
	most, r := c.throttle.machine, c.throttle.forBuffers()
	window := func(rate uint64) int64 { return int64(min(rate/throttledParts+min(rate, 1), 1<<50)) }
	if r.Read > 0 {
		ahead := max(window(r.Read), 2*blockSize)
		most.ReadAhead, most.ReadAheadHDD = min(most.ReadAhead, ahead), min(most.ReadAheadHDD, ahead)
	}
	c.reader.Limit(readerLimits(&most))
	c.prefetch.limit(&most, r.Read > 0)
	c.servers.Throttled.Store(r.Read > 0)
	c.budget.resize(most.WriteBuffer)
	c.budget.setWindow(2 * window(r.Write)) // one half fills while the other is made durable
	c.asyncWindow.Store(window(r.Ops))
}

// setWindow bounds dirty data; 0: only the line does.
func (b *budget) setWindow(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.window = bytes
	b.admit()
}

// codedMost is how much of pacing.coded may lie beyond the bounds. Under a limit that is two seconds of it for all files
// together, and nothing if that is less than a chunk: a revocation would exempt more than the credential pays for
// afterwards. mu is held.
func (b *budget) codedMost() int64 {
	switch most := throttledParts * b.window; {
	case b.window == 0:
		return math.MaxInt64
	case most >= codedBytes:
		return most
	}
	return 0
}

// overWindow says whether more is dirty than the window and one write.
func (b *budget) overWindow() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.window > 0 && b.used-b.retained-min(b.coded, b.codedMost()) > b.window+2*blockSize
}

// overWindow says whether more async operations are open than the window allows.
func (e *asyncOps) overWindow() bool {
	_, open := e.progress()
	window := e.c.asyncWindow.Load()
	return window > 0 && int64(open) > window
}
