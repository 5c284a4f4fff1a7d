package client

import (
	"context"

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

// StatDir returns the space of a directory: what can be stored under its class, unless quotas allow it less.
func (c *Client) StatDir(ctx context.Context, dir inode.Ino) (wire.StatDirReply, error) {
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
