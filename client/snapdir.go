package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What is in a snapshot is read and cached like anything else. But the name .snapshot comes and goes without a
// revocation, as do the names in it: the master is asked each time.

// snapDirTrust is for how long the times of a .snapshot are believed. NFS clients see by them that it has changed.
const snapDirTrust = time.Second

// maybeSnapDir reports whether a name may lead to snapshots, if the directory has no real one like it.
func (c *Client) maybeSnapDir(dir inode.Ino, name string) bool {
	return name == inode.SnapDirName && !dir.ReadOnly() && c.ses.Features().Has(wire.ReadOnlySnapshots)
}

// unlisted reports whether a name may exist although no listing has it. Its absence is not cached.
func (c *Client) unlisted(dir inode.Ino, name string) bool {
	return c.isTrash(dir, name) || c.maybeSnapDir(dir, name)
}

// checkSnapDir refuses to change a name that leads to snapshots: a real one would hide them.
func (c *Client) checkSnapDir(ctx context.Context, dir inode.Ino, name string) error {
	if !c.maybeSnapDir(dir, name) {
		return nil
	}
	n, err := c.Lookup(ctx, dir, name)
	switch {
	case gone(err):
		return nil
	case n.Attr.Ino.IsSnapDir():
		return status.ReadOnly
	}
	return err
}
