package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
)

const (
	tick      = 100 * time.Millisecond
	freshMost = 8192 // nodes in the background above which closed files keep no lease
	restDelay = 1e9  // ns for which a file that rests is not looked at
)

// queue puts a node among those with something to do in the background. mu of
// the node is held and the node pinned.
func (c *Client) queue(n *node) {
	d := n.data
	if d.queued && !d.resting {
		return
	}
	if !d.queued {
		d.queued = true
		n.pin()
	}
	d.resting = false
	c.taskMu.Lock()
	c.tasks[n] = 0
	c.taskMu.Unlock()
}

// busy returns the nodes with something to do in the background, pinned.
func (c *Client) busy() (nodes []*node) {
	c.taskMu.Lock()
	defer c.taskMu.Unlock()
	for n := range c.tasks { // which are pinned as long as they are there
		nodes = append(nodes, n.pin())
	}
	return nodes
}

func (c *Client) hasTasks() bool {
	c.taskMu.Lock()
	defer c.taskMu.Unlock()
	return len(c.tasks) > 0
}

// rest lets the sweeps pass a node by for a moment, unless it changes. mu of the
// node is held.
func (c *Client) rest(n *node) {
	n.data.resting = true
	c.taskMu.Lock()
	c.tasks[n] = c.now() + restDelay
	c.taskMu.Unlock()
}

// background looks after unwritten data until the client is closed.
func (c *Client) background() {
	t := time.NewTicker(tick)
	defer t.Stop()
	for {
		pressed := false
		select {
		case <-c.ctx.Done():
			return
		case <-t.C:
			pressed = c.budget.fuller(2)
		case <-c.budget.pressure:
			pressed = true
		}
		c.sweep(pressed)
		if pressed {
			// Pressure is noticed again by the next writer; in between the
			// replicas need a moment.
			c.sleep(c.ctx, 2*time.Millisecond)
		}
	}
}

// longestPause is between two sweeps of sweepUntil that has waited for long, mostly because servers are away.
const longestPause = 20 * time.Millisecond

// sweepUntil sweeps more often than the background, until done holds; false: ctx or the client is over first.
func (c *Client) sweepUntil(ctx context.Context, pressed bool, done func() bool) bool {
	for pause := time.Millisecond / 2; !done(); pause = min(pause+pause/8, longestPause) {
		if c.sweep(pressed); !c.sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// sweep looks once at every node with something to do that does not rest.
func (c *Client) sweep(pressed bool) {
	c.taskMu.Lock()
	crowded, now := len(c.tasks) > freshMost, c.now()
	list := make([]*node, 0, len(c.tasks))
	for n, due := range c.tasks {
		if due <= now || pressed || crowded {
			list = append(list, n)
		}
	}
	c.taskMu.Unlock()
	var weak, idle []*node
	for _, n := range list {
		n.mu.Lock()
		if n.data == nil || !n.data.queued { // another sweep was here
			n.mu.Unlock()
			continue
		}
		switch n.data.look(pressed, crowded) {
		case writeback.NeedRest:
			c.rest(n)
		case writeback.NeedNothing:
			n.data.queued = false
			c.taskMu.Lock()
			delete(c.tasks, n)
			c.taskMu.Unlock()
			n.shrink()
			n.unpin()
		case writeback.NeedDurable:
			n.data.Hardening(true)
			weak = append(weak, n)
		case writeback.NeedCommit:
			n.data.Claim()
			idle = append(idle, n)
		case writeback.NeedOwn, writeback.NeedW:
			n.data.Claim()
			c.alone(n, true)
		case writeback.NeedSize:
			n.data.Claim()
			c.alone(n, false)
		}
		n.mu.Unlock()
	}
	if len(weak) > 0 {
		c.spawn(func() { c.hardenBatch(weak) })
	}
	for len(idle) > 0 {
		k := min(len(idle), nameproto.CommitFiles)
		batch := idle[:k]
		idle = idle[k:]
		if !c.spawn(func() { c.commitBatch(batch) }) {
			return
		}
	}
}

// look sends what is old and says what else the node needs. n.mu is held.
func (d *fileData) look(pressed, crowded bool) writeback.Need {
	n := d.n
	closing := n.c.finishing()
	if n.life.Freed() {
		n.forgetCached()
		if d.Discard() {
			return writeback.NeedNothing
		}
		return writeback.NeedTime
	}
	if n.proto.Async.Making && d.Pending() {
		return writeback.NeedTime
	}
	now := n.c.now()
	d.memory.setCoded(d.Codes()) // the lease may have come after the last write
	d.Waiting(now, n.c.waiting)
	return d.Look(now, writeback.View{
		W: n.holdsW(), Frozen: n.caps.Barred(), Doomed: n.life.State() == lifecycle.MaybeFreed && !closing, Closed: n.proto.Closed() && n.caps.Revocations() == 0,
		Pressed: pressed, Hurried: crowded || closing || n.life.Trashed(),
	})
}

// hardenBatch makes accepted data durable.
func (c *Client) hardenBatch(nodes []*node) {
	c.syncFiles(nodes)
	for _, n := range nodes {
		n.mu.Lock()
		n.data.Hardening(false)
		n.mu.Unlock()
	}
}

// commitBatch commits nodes that sweep has claimed. Those that are not durable
// in spite of a try are left for the next round.
func (c *Client) commitBatch(nodes []*node) {
	c.batches <- struct{}{}
	defer func() { <-c.batches }()
	c.proto.CommitIdle(protosOf(nodes))
}

// alone commits one node that is never at rest, or asks for its lost W. The
// caller has claimed it. flush: all that was written is made durable first.
func (c *Client) alone(n *node, flush bool) {
	n.pin()
	ok := c.spawn(func() {
		defer n.unpin()
		n.mu.Lock()
		defer n.mu.Unlock()
		n.proto.Tend(flush)
	})
	if !ok {
		n.data.Unclaim()
		n.unpin()
	}
}

// quiesce writes and commits everything, for Close.
func (c *Client) quiesce(ctx context.Context) error {
	settled := c.writeAll(ctx)
	switch _, changes := c.async.progress(); {
	case c.closeErr.Load() != nil: // what failed before was for Sync and Flush to tell
		return *c.closeErr.Load()
	case c.ctx.Err() != nil:
		return caller.Ended(c.ctx)
	case settled:
		return nil
	case changes > 0:
		return status.Errorf(status.Timeout, "%d changes have not reached a master", changes)
	}
	return caller.Error(ctx)
}
