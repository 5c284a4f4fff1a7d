package client

import (
	"cmp"
	"context"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/nameproto"
)

// SyncAll is syncfs(2): it returns when all that was written or changed through this client before the call is durable,
// whether the files are open or closed. It does not wait for later writes.
//
// It fails with ErrWritesLost if writes were lost that no Sync of their file has reported, once for each cursor. The
// Sync of that file still fails.
func (c *Client) SyncAll(ctx context.Context, cursor *SyncCursor) error {
	seen := cursor.seq.Load()
	if err := c.syncWrites(ctx, c.proto.Unsynced()); err != nil {
		return err
	}
	if _, err := c.async.await(ctx, 0, c.async.sofar(c.async.queue.Pending)); err != nil {
		return err
	}
	if seq := c.countLosses(); seq != seen {
		cursor.seq.Store(seq)
		return ErrWritesLost
	}
	return nil
}

// syncWrites is an fsync of many files: CommitWrites, and then one of its own for each file that is left. It ends with
// ctx even while a server owes an answer.
func (c *Client) syncWrites(ctx context.Context, writes []nameproto.Unsynced) error {
	if len(writes) == 0 {
		return nil
	}
	Waits(ctx)
	work, stop := context.WithCancel(c.ctx)
	defer stop()
	results := make(chan error, len(writes))
	c.spawn(func() {
		if c.proto.CommitWrites(work, writes) == nil {
			for _, w := range writes {
				c.spawn(func() { results <- c.syncRest(work, w.Ino) })
			}
		}
	})
	var first error
	for range writes {
		select {
		case err := <-results:
			first = cmp.Or(first, err)
		case <-ctx.Done():
			return caller.Error(ctx)
		case <-c.ctx.Done():
			return caller.Ended(c.ctx)
		}
	}
	return first
}

func (c *Client) syncRest(ctx context.Context, ino inode.Ino) (err error) {
	c.withNode(ino, func(n *node) {
		if n.proto.NeedsSync() {
			err = n.fsync(ctx, false)
		}
	})
	return err
}
