package client

import (
	"context"

	"github.com/varvefs/varve/client/internal/noasync"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Link gives an inode another name.
func (c *Client) Link(ctx context.Context, ino, parent inode.Ino, name string) (Node, error) {
	if ino.ReadOnly() {
		return Node{}, status.ReadOnly
	}
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return Node{}, err
	}
	defer p.unpin()
	admitted, err := c.policy.admit(ctx, func() wire.Message { return &wire.Link{Ino: ino, Parent: parent} })
	if err != nil {
		return Node{}, err
	}
	defer admitted.end()
	c.prefetch.writeDir(parent)
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	n.needsW(ctx)
	n.mu.Unlock()
	if c.space.memoryLevel() == wire.MemoryFull {
		return Node{}, errMasterMemory
	}
	if err := n.tellUnnamed(ctx, p); err != nil {
		return Node{}, err
	}
	out, err := c.proto.Link(ctx, &n.proto, &p.proto, name, !noasync.Wanted(ctx))
	if out.Attr.Nlink == 1 { // its first name
		c.withNode(ino, (*node).recounted)
	}
	return Node(out), err
}

var errMasterMemory = status.Limitf(status.NoSpace,
	"the masters' memory is full; remove files or snapshots and purge the trash, or see 'varve status'")

// Remove is unlink(2), or rmdir(2) with dir.
func (c *Client) Remove(ctx context.Context, parent inode.Ino, name string, dir bool) error {
	return c.RemoveBy(ctx, parent, name, dir, nil)
}

// RemoveBy is Remove that reports to the trash which process removes; nil: it is not known.
func (c *Client) RemoveBy(ctx context.Context, parent inode.Ino, name string, dir bool, by *wire.Remover) error {
	defer c.spaceFreed()
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return err
	}
	defer p.unpin()
	req := &wire.Remove{Parent: parent, Name: name, Dir: dir, By: own(by)}
	admitted, err := c.policy.admit(ctx, func() wire.Message { return req })
	if err != nil {
		return err
	}
	defer admitted.end()
	c.prefetch.writeDir(parent)
	removed, err := c.proto.Remove(ctx, &p.proto, req)
	c.tellUnheard(ctx, err, removed)
	return err
}

// own copies the caller's description of a process: a change may be sent after the call has returned.
func own(by *wire.Remover) *wire.Remover {
	if by == nil {
		return nil
	}
	copied := *by
	return &copied
}

// Rename moves a name; flags are those of renameat2(2).
func (c *Client) Rename(ctx context.Context, parent inode.Ino, name string, newParent inode.Ino, newName string, flags uint32) error {
	return c.RenameBy(ctx, parent, name, newParent, newName, flags, nil)
}

// RenameBy is Rename that reports to the trash which process renames; nil: it is not known.
func (c *Client) RenameBy(ctx context.Context, parent inode.Ino, name string, newParent inode.Ino, newName string, flags uint32,
	by *wire.Remover,
) error {
	defer c.spaceFreed() // that of a replaced file
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return err
	}
	defer p.unpin()
	q, err := c.beginChange(ctx, newParent, newName)
	if err != nil {
		return err
	}
	defer q.unpin()
	req := &wire.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags, By: c.renamer(by, flags)}
	admitted, err := c.policy.admit(ctx, func() wire.Message { return req })
	if err != nil {
		return err
	}
	defer admitted.end()
	c.prefetch.writeDir(parent)
	c.prefetch.writeDir(newParent)
	moved, replaced, err := c.proto.Rename(ctx, &p.proto, &q.proto, req, !noasync.Wanted(ctx))
	c.tellUnheard(ctx, err, moved, replaced)
	return err
}

// renamer is own for a rename with these flags. A process that will own a whiteout is mapped by the credential's rule.
func (c *Client) renamer(by *wire.Remover, flags uint32) *wire.Remover {
	if flags&wire.RenameWhiteout == 0 {
		return own(by)
	}
	var owner wire.Remover
	if by != nil {
		owner = *by
	}
	if rule, _ := c.policy.rule(); rule != nil {
		as, _ := rule.Remap(owner.Uid, owner.Gid)
		owner.Uid, owner.Gid = as.Uid, as.Gid
	}
	return &owner
}
