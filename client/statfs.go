package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// StatFS returns the space of the whole file system.
func (c *Client) StatFS(ctx context.Context) (wire.StatFSReply, error) {
	var reply wire.StatFSReply
	if err := c.ses.Do(ctx, &wire.StatFS{}, &reply, nil); err != nil {
		return wire.StatFSReply{}, err
	}
	return reply, nil
}

// StatDir returns the space of a directory: what can be stored under its class, unless quotas allow it less. The trash
// counts as free if it yields to writes.
func (c *Client) StatDir(ctx context.Context, dir inode.Ino) (wire.StatDirReply, error) {
	c.reportRemovals(ctx)
	n, err := c.GetAttr(ctx, dir)
	if err == nil && (n.Attr.Flags&inode.HasQuota != 0 || c.ses.Features().Has(wire.Classes)) {
		var reply wire.StatDirReply
		err = c.ses.Do(ctx, &wire.StatDir{Ino: dir}, &reply, nil)
		if status.CodeOf(err) != status.Unsupported {
			return reply, err
		}
	}
	all, err := c.StatFS(ctx)
	return wire.StatDirReply{Total: all.Total, Free: all.Free, Avail: all.Free, Inodes: all.Inodes, FreeInodes: wire.NoLimit}, err
}

const (
	// unreportedMost is how much of nameproto.Mount.Removed may be missing from StatDir's answer. So a program that asks
	// before each small file that it replaces seldom waits for the changelog.
	unreportedMost = 1 << 20
	// reportPatience is how long StatDir waits for removals.
	reportPatience = time.Second
)

// reportRemovals has the master log this mount's async removals, and free the removed files that it holds for the kernel.
// Otherwise a program that removes files until there is room could remove hundreds before it sees the first.
func (c *Client) reportRemovals(ctx context.Context) {
	if c.proto.Removed.Load() < unreportedMost {
		return
	}
	c.proto.Removed.Store(0)
	ctx, stop := context.WithTimeout(ctx, reportPatience)
	defer stop()
	if c.tellAsync(ctx) != nil {
		return
	}
	Waits(ctx)
	done := make(chan struct{})
	select {
	case c.releaseNow <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}
