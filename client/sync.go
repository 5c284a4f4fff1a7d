package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fsyncOnce is one pass of fsync: it makes the file's data durable, and its attributes, unless datasync is set and
// only times have changed. A retryable error means that a failure or another mount has interfered. mu is held before
// and after.
func (n *node) fsyncOnce(ctx context.Context, datasync bool) error {
	// 1. If W was lost with dirty data, wait until the data is either writable again or given up.
	for !n.dead && n.data != nil && n.data.Stranded() {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	losses := n.data.losses()

	// 2. Wait until the master has logged the file's async metadata operations, such as its creation.
	if err := n.awaitLogged(ctx); err != nil || n.data == nil {
		return err
	}
	d := n.data
	d.Synced()

	// 3. Piggyback size and mtime on the last write. Where that is impossible and only mtime has changed, commit it in
	// parallel with the next two steps.
	current, stamp, writes := n.is(), d.Stamp(), n.saved.writes
	var times <-chan error
	if piggybacked := d.SyncLast(current, n.noteCopies()); !piggybacked && !datasync {
		times = d.startTimesCommit()
	}

	// 4. Write back the dirty extents.
	err := n.flush(ctx)

	// 5. Sync the replicas, unless the writes carried the flag Sync.
	if err == nil && !d.durable(stamp) {
		err = d.syncReplicas(ctx)
	}
	durable := d.durable(stamp)
	if err = cmp.Or(err, d.awaitTimesCommit(times)); err != nil {
		return err
	}
	if !durable {
		return errReplicaFailed
	}

	// 6. Commit size and mtime at the master, unless the replicas have them.
	if err := d.commitAttrs(ctx, datasync, current); err != nil {
		return err
	}

	// 7. Check that the result still holds.
	switch {
	case !n.dead && !d.Counted():
		return errTruncated
	case losses != d.Losses():
		return errLostW
	case d.Young() && !n.c.ses.Alive():
		return cmp.Or[error](d.pingMaster(ctx), errSessionInDoubt)
	}
	n.saved.durable = max(n.saved.durable, writes)
	return nil
}

// retryReason is why a pass of fsync has to be repeated.
type retryReason string

func (r retryReason) Error() string { return string(r) }

const (
	errReplicaFailed  retryReason = "a replica failed before the data was durable"
	errTruncated      retryReason = "a truncation came between the data and the commit"
	errLostW          retryReason = "capability W was lost, and the master may have missed the commit"
	errSessionInDoubt retryReason = "the session may have expired, and the master may have freed new chunks"
)

func retryable(err error) bool {
	_, ok := errors.AsType[retryReason](err)
	return ok || status.CodeOf(err) == status.NoLease
}

// routinePasses is how many passes of one fsync a failover or a restart of chunkservers can explain.
const routinePasses = 16

// fsync repeats fsyncOnce until a pass is conclusive. It is the only place where an fsync retries, and it ends with
// ctx, with the client, or Config.Timeout after the routine passes. It does not pause: each pass waits for the
// recovery that the failure of the last one has started. mu is held before and after.
func (n *node) fsync(ctx context.Context, datasync bool) error {
	c := n.c
	var since int64
	for pass := 1; ; pass++ {
		err := n.fsyncOnce(ctx, datasync)
		switch {
		case err == nil || !retryable(err):
			return err
		case ctx.Err() != nil:
			return caller.Error(ctx)
		case c.ctx.Err() != nil:
			return caller.Ended(c.ctx)
		case pass <= routinePasses:
			since = c.now()
		case c.now()-since > c.patience():
			return status.Errorf(status.Timeout, "fsync of inode %d after %d passes: %v", n.ino, pass, err)
		case pass&(pass-1) == 0:
			c.log.Warn("fsync keeps retrying", "inode", uint64(n.ino), "passes", pass, "err", err)
		}
	}
}

// flush writes back the dirty extents, and waits until all replicas have accepted what was written so far. The caller
// sends one chunk itself, which saves waking a goroutine. mu is held before and after.
func (n *node) flush(ctx context.Context) error {
	d := n.data
	if d == nil {
		return nil
	}
	stamp := d.Stamp()
	mine := d.Flush()
	n.dispatch()
	if mine != nil && d.workPromptly(mine, withOthers(ctx)) {
		Waits(ctx)
		d.work(mine)
	}
	n.dispatch()
	for !n.dead && !d.Settled(stamp) {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	return nil
}

// syncReplicas has the replicas make durable what they have accepted. If one fails, it returns after replica recovery,
// with the data accepted again but not durable. n.mu is held before and after.
func (d *fileData) syncReplicas(ctx context.Context) error {
	n := d.n
	n.mu.Unlock()
	n.c.syncFiles([]*node{n})
	n.mu.Lock()
	switch {
	case ctx.Err() != nil:
		return caller.Error(ctx)
	case n.c.ctx.Err() != nil:
		return caller.Ended(n.c.ctx)
	}
	return n.flush(ctx)
}

// flushDurable makes what was written so far durable, for callers that commit by themselves. n.mu is held before and
// after.
func (d *fileData) flushDurable(ctx context.Context) error {
	stamp := d.Stamp()
	err := d.n.flush(ctx)
	for err == nil && !d.durable(stamp) {
		err = d.syncReplicas(ctx)
	}
	return err
}

// durable reports whether the writes up to stamp are on the disks of all replicas, or the file is gone. n.mu is held.
func (d *fileData) durable(stamp uint64) bool { return d.n.dead || d.Durable(stamp) }

// losses is how often W was lost. d may be nil. n.mu is held.
func (d *fileData) losses() int {
	if d == nil {
		return 0
	}
	return d.Losses()
}

// startTimesCommit starts the commit of a file of which the master lacks only times. The channel delivers the result;
// it is nil if the master lacks more, or nothing. n.mu is held.
func (d *fileData) startTimesCommit() <-chan error {
	n := d.n
	if n.dead || !n.holdsW() || !d.ClaimTimes(n.attr.Size) {
		return nil
	}
	done := make(chan error, 1)
	if !n.c.spawn(func() { done <- n.c.commit(n.c.ctx, []*node{n}, writeback.CommitNews)[0] }) {
		d.Unclaim()
		n.dispatch()
		return nil
	}
	return done
}

// awaitTimesCommit returns the result of startTimesCommit. n.mu is held before and after.
func (d *fileData) awaitTimesCommit(done <-chan error) error {
	if done == nil {
		return nil
	}
	d.n.mu.Unlock()
	defer d.n.mu.Lock()
	return <-done
}

// commitAttrs commits what an fsync needs the master to know, after any commit or truncation in flight. current is the
// size and mtime at the start of the pass. n.mu is held before and after.
func (d *fileData) commitAttrs(ctx context.Context, datasync bool, current wire.Note) error {
	n := d.n
	for !n.dead {
		switch d.Awaits(datasync, current) {
		case writeback.ForNothing:
			return nil
		case writeback.ForClaim:
			if err := n.await(ctx); err != nil {
				return err
			}
		case writeback.ForCommit:
			d.Claim()
			n.mu.Unlock()
			err := n.c.commit(ctx, []*node{n}, writeback.CommitNews)[0]
			n.mu.Lock()
			return err
		}
	}
	return nil
}

// pingMaster waits until the master has answered whether the session goes on. n.mu is held before and after.
func (d *fileData) pingMaster(ctx context.Context) error {
	c := d.n.c
	d.n.mu.Unlock()
	defer d.n.mu.Lock()
	err := c.ses.Do(ctx, &wire.Ping{}, &wire.PingReply{}, nil)
	if err == nil && !c.ses.Alive() {
		c.sleep(ctx, 2*time.Millisecond) // the session's lease is being renewed
	}
	return err
}
