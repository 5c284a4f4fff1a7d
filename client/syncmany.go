package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
)

// SyncAll is syncfs(2): it returns when all that was written or changed through this client before the call is durable,
// whether the files are open or closed. It does not wait for later writes.
//
// It fails with ErrWritesLost if writes were lost that no Sync of their file has reported, once for each cursor. The
// Sync of that file still fails.
func (c *Client) SyncAll(ctx context.Context, cursor *SyncCursor) error {
	seen := cursor.seq.Load()
	nodes := c.busy()
	writes := unsyncedOf(nodes, (*node).needsSync)
	unpinAll(nodes)
	if err := c.syncWrites(ctx, writes); err != nil {
		return err
	}
	if err := c.awaitAsync(ctx, c.early.sofar(c.early.queue.Pending)); err != nil {
		return err
	}
	if seq := c.countLosses(); seq != seen {
		cursor.seq.Store(seq)
		return ErrWritesLost
	}
	return nil
}

// needsSync reports whether a disk or the master lacks bytes or attributes of a file. mu is held.
func (n *node) needsSync() bool {
	return n.data != nil && !n.dead && !n.limbo && (n.dirty() || n.data.Undelivered())
}

// unsynced is how far a file was written at some moment.
type unsynced struct {
	ino         inode.Ino
	stamp, size uint64
}

// unsyncedOf notes that for the nodes that want accepts, under their locks.
func unsyncedOf(nodes []*node, want func(*node) bool) (list []unsynced) {
	for _, n := range nodes {
		n.mu.Lock()
		if want(n) {
			list = append(list, unsynced{n.ino, n.data.Stamp(), n.attr.Size})
		}
		n.mu.Unlock()
	}
	return list
}

// syncWrites is an fsync of many files: commitWrites, and then one of its own for each file that is left. It ends with
// ctx even while a server owes an answer.
func (c *Client) syncWrites(ctx context.Context, writes []unsynced) error {
	if len(writes) == 0 {
		return nil
	}
	Waits(ctx)
	work, stop := context.WithCancel(c.ctx)
	defer stop()
	results := make(chan error, len(writes))
	c.spawn(func() {
		if c.commitWrites(work, writes) == nil {
			for _, w := range writes {
				c.spawn(func() { results <- c.syncRest(work, w.ino) })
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
		if n.needsSync() {
			err = n.fsync(ctx, false)
		}
	})
	return err
}

// commitWrites makes writes durable, with one Sync for each chunkserver and one Commit for many files. It fails only
// when ctx or the client ends.
//
// Revocations may wait for it. So it waits for no async operation but the files' creation, and leaves out a file that
// has lost W, which may come back only after such a revocation.
func (c *Client) commitWrites(ctx context.Context, writes []unsynced) error {
	left := make(map[*node]unsynced, len(writes))
	for _, w := range writes {
		n := c.table.get(w.ino)
		earlier, twice := left[n]
		if left[n] = (unsynced{w.ino, max(w.stamp, earlier.stamp), max(w.size, earlier.size)}); twice {
			n.unpin()
		}
	}
	defer unpinAll(slices.Collect(maps.Keys(left)))
	for wait := time.Millisecond; ; wait = min(2*wait, drainLongest) {
		if err := c.commitOnce(ctx, left); err != nil {
			return err
		}
		if maps.DeleteFunc(left, (*node).reached); len(left) == 0 {
			return nil
		}
		if !c.sleep(ctx, wait) {
			return caller.Error(ctx)
		}
	}
}

// commitOnce is one pass of commitWrites.
func (c *Client) commitOnce(ctx context.Context, writes map[*node]unsynced) error {
	nodes := slices.SortedFunc(maps.Keys(writes), func(a, b *node) int { return cmp.Compare(a.ino, b.ino) })
	c.early.push()
	if err := awaitEach(ctx, nodes, func(n *node) bool { return !n.making }); err != nil {
		return err
	}
	c.sendTogether(nodes)
	accepted := func(n *node) bool { return !n.committable() || n.data.Settled(writes[n].stamp) }
	if err := awaitEach(ctx, nodes, accepted); err != nil {
		return err
	}
	c.syncFiles(nodes)
	for batch := range slices.Chunk(nodes, batchFiles) {
		claimed := slices.DeleteFunc(batch, func(n *node) bool { return !n.claimFor(writes[n]) })
		_ = c.proto.Commit(ctx, protosOf(claimed), writeback.CommitNews) // each file acts on its own result
	}
	return nil
}

// awaitEach waits until done has held for each node, under its lock.
func awaitEach(ctx context.Context, nodes []*node, done func(*node) bool) (err error) {
	for _, n := range nodes {
		n.mu.Lock()
		for err == nil && !done(n) {
			err = n.await(ctx)
		}
		n.mu.Unlock()
	}
	return err
}

// committable reports whether commitWrites has anything to do for the file. mu is held.
func (n *node) committable() bool { return n.needsSync() && !n.data.Stranded() }

// claimFor claims the file for a Commit that covers w, if those bytes are durable.
func (n *node) claimFor(w unsynced) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.committable() || !n.data.Durable(w.stamp) || !n.data.Claim() {
		return false
	}
	n.data.Owe(min(w.size, n.attr.Size))
	return true
}

// reached reports whether commitWrites is done with w.
func (n *node) reached(w unsynced) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.data
	return !n.committable() || d.Durable(w.stamp) && d.Counted() && d.Known() >= min(w.size, n.attr.Size)
}
