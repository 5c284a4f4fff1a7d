package client

import (
	"context"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A name does not overtake its bytes: a rename or link reaches the changelog when what was written to the file before
// the call is durable. An async operation waits for that in the queue (meta.Op.Unsynced).
//
// The caller of a rename that replaces a name waits itself. The intent log has names and no bytes, so after a crash of
// this process its replay would put an empty file in the place of a whole one.

// publishedBy returns the unsynced writes that a new name of n would show. For a directory those are the writes of all
// closed files, since the client does not know where a file lies.
func (c *Client) publishedBy(n *node, kind inode.Kind) []unsynced {
	if kind != inode.Dir {
		return unsyncedOf([]*node{n}, (*node).dirty)
	}
	nodes := c.busy()
	defer unpinAll(nodes)
	return unsyncedOf(nodes, func(n *node) bool { return n.dirty() && !n.orphan && (n.opens == 0 || !n.unflushed()) })
}

// syncPublished waits until the writes of publishedBy are durable.
func (c *Client) syncPublished(ctx context.Context, n *node) error {
	kind := n.kind()
	if kind == 0 && c.hasTasks() { // only its name is cached
		kind = inode.Dir // which covers more
		if found, err := c.GetAttr(ctx, n.ino); err == nil {
			kind = found.Attr.Kind
		}
	}
	if kind == inode.Dir {
		return c.syncWrites(ctx, c.publishedBy(n, kind))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.dirty() {
		return nil
	}
	return n.fsync(ctx, false)
}

// syncName is syncPublished for the inode that has a name. If that replaces another one, lost writes fail it.
func (c *Client) syncName(ctx context.Context, p *node, name string, replaces bool) error {
	n, known := p.named(name)
	if !known && (c.hasTasks() || replaces && c.lossFailsRename()) {
		found, err := c.lookup(ctx, p.ino, name)
		if err != nil {
			return err
		}
		n = c.table.get(found.Attr.Ino)
	}
	if n == nil {
		return nil
	}
	defer n.unpin()
	if err := c.syncPublished(ctx, n); err != nil || !replaces {
		return err
	}
	return n.renameFailure()
}

// syncReplacement precedes a rename, and waits for the file's writes unless the new name is known to be free.
func (r *renaming) syncReplacement(ctx context.Context) error {
	c, req := r.c, r.req
	r.q.mu.Lock()
	old, known := r.q.names().Lookup(req.NewName)
	r.q.mu.Unlock()
	if known && old == 0 || req.Flags&wire.RenameNoReplace != 0 {
		return nil
	}
	r.synced = true
	err := c.syncName(ctx, r.p, req.Name, true)
	if err == nil && req.Flags&wire.RenameExchange != 0 {
		err = c.syncName(ctx, r.q, req.NewName, true)
	}
	return err
}

// A deferred change holds up later ones, and revocations of its directories. These bound what it may wait for.
const (
	deferredFiles = 256
	deferredBytes = 8 << 20
)

// publish has an async operation wait in the queue for the writes that it shows. It reports false if they may take
// long, so that the caller has to wait for them.
func (a *change) publish(n *node) bool {
	writes := n.c.publishedBy(n, n.kind())
	if len(writes) > 0 && !n.c.deferrable(writes) {
		return false
	}
	a.writes = writes
	a.Unsynced = len(a.writes) > 0
	return true
}

// deferrable reports whether writes are few, and nothing is known to hold them up.
func (c *Client) deferrable(writes []unsynced) bool {
	ok := len(writes) <= deferredFiles && !c.space.scarce() && !c.budget.backedUp()
	var total uint64
	for i := 0; ok && i < len(writes); i++ {
		c.withNode(writes[i].ino, func(n *node) {
			if n.dirty() {
				bytes, healthy := n.data.Outstanding(n.attr.Size)
				total += bytes
				ok = healthy && total <= deferredBytes
			}
		})
	}
	return ok
}

// syncDeferred makes the writes durable for which changes are deferred, until the client is closed. Those that gather
// during one round share the next.
func (e *early) syncDeferred() {
	for {
		select {
		case <-e.c.ctx.Done():
			return
		case <-e.deferring:
		}
		e.mu.Lock()
		changes := slices.DeleteFunc(slices.Clone(e.queue.Deferred()), func(a *change) bool { return !a.Unsynced })
		e.mu.Unlock()
		if len(changes) == 0 {
			continue
		}
		var writes []unsynced
		for _, a := range changes {
			writes = append(writes, a.writes...)
		}
		if e.c.commitWrites(e.c.ctx, writes) != nil {
			return
		}
		e.mu.Lock()
		for _, a := range changes {
			e.queue.Synced(&a.Op)
		}
		e.mu.Unlock()
		e.push()
	}
}
