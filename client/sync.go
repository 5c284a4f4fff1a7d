package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// flush sends everything that was written so far and waits until all replicas
// have accepted it. mu is held before and after.
func (n *node) flush(ctx context.Context) error {
	d := n.data
	if d == nil {
		return nil
	}
	stamp := d.Stamp()
	if mine := d.Flush(); mine != nil {
		Waits(ctx)
		n.work(mine)
	}
	for !n.dead && !d.Settled(stamp) {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

// flushDurable is flush until all replicas have it on disk. mu is held before and after.
func (n *node) flushDurable(ctx context.Context) error {
	d := n.data
	stamp := d.Stamp()
	for {
		if err := n.flush(ctx); err != nil {
			return err
		}
		if n.dead || d.Durable(stamp) {
			return nil
		}
		n.mu.Unlock()
		n.c.harden([]*node{n})
		n.mu.Lock()
		if err := ctx.Err(); err != nil {
			return caller.Error(ctx)
		}
		if n.c.ctx.Err() != nil {
			return status.Errorf(status.Closed, "the client is closed")
		}
	}
}

// sync makes the file durable, data and (unless nothing but times has changed
// and datasync is set) attributes. mu is held before and after.
func (n *node) sync(ctx context.Context, datasync bool) error {
	for {
		if err := n.awaitDecided(ctx); err != nil {
			return err
		}
		losses := n.losses()
		err := n.syncOnce(ctx, datasync)
		switch {
		case err != nil && status.CodeOf(err) != status.NoLease:
			return err
		case err != nil || losses != n.losses():
			// W was lost meanwhile: the master may not know what a Commit was to tell.
		case n.data == nil || !n.data.Young() || n.c.ses.Alive():
			return nil
		default:
			if err := n.hearOfSession(ctx); err != nil {
				return err
			}
		}
	}
}

// hearOfSession waits until the master has said whether the session goes on. mu is held before and after.
func (n *node) hearOfSession(ctx context.Context) error {
	n.mu.Unlock()
	defer n.mu.Lock()
	err := n.c.ses.Do(ctx, &wire.Ping{}, &wire.PingReply{}, nil)
	if err == nil && !n.c.ses.Alive() {
		n.c.sleep(ctx, 2*time.Millisecond) // it is being renewed
	}
	return err
}

// losses is how often W was lost with data. mu is held.
func (n *node) losses() int {
	if n.data == nil {
		return 0
	}
	return n.data.Losses()
}

// awaitDecided waits until it is clear what becomes of data that was stranded when W was lost. mu is held.
func (n *node) awaitDecided(ctx context.Context) error {
	for !n.dead && n.data != nil && n.data.Stranded() {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) syncOnce(ctx context.Context, datasync bool) error {
	if err := n.awaitLogged(ctx); err != nil { // its name, or that it exists
		return err
	}
	d := n.data
	if d == nil {
		return nil
	}
	d.Synced()
	for {
		// A truncation by somebody else may have come between the data and the Commit.
		if err := n.persist(ctx, datasync); err != nil || n.dead || d.Counted() {
			return err
		}
	}
}

// persist is one try of syncOnce. What it leaves untold has come meanwhile.
func (n *node) persist(ctx context.Context, datasync bool) error {
	d := n.data
	is := n.is()
	var times <-chan error
	if noted := d.SyncLast(is, n.noteCopies()); !noted && !datasync {
		times = n.commitTimes()
	}
	err := n.flushDurable(ctx)
	if times != nil {
		n.mu.Unlock()
		e := <-times
		n.mu.Lock()
		if err == nil {
			err = e
		}
	}
	for err == nil && !n.dead {
		switch d.Awaits(datasync, is) {
		case writeback.ForNothing:
			return nil
		case writeback.ForClaim:
			err = n.await(ctx)
		case writeback.ForCommit:
			d.Claim()
			n.mu.Unlock()
			err = n.c.commit(ctx, []*node{n}, writeback.CommitNews)[0]
			n.mu.Lock()
			return err
		}
	}
	return err
}

// commitTimes begins to commit a file of which the master lacks nothing but
// times, while its data is still on its way. The channel has the result; nil:
// there is more to tell, or nothing. mu is held.
func (n *node) commitTimes() <-chan error {
	if n.dead || !n.holdsW() || !n.data.ClaimTimes(n.attr.Size) {
		return nil
	}
	done := make(chan error, 1)
	if !n.c.spawn(func() { done <- n.c.commit(n.c.ctx, []*node{n}, writeback.CommitNews)[0] }) {
		n.data.Unclaim()
		return nil
	}
	return done
}
