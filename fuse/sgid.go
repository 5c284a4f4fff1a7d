package fuse

import (
	"errors"
	"slices"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/access"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// killIDs takes suid and sgid from a file that is about to be changed by a request which, unlike
// WRITE and SETATTR, has no flag for it. The kernel has taken the file capabilities.
func (f *fileSystem) killIDs(ctx *transport.Request, ino inode.Ino, h *gofuse.InHeader) error {
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil || n.Attr.Mode&(unix.S_ISUID|unix.S_ISGID) == 0 || capable(h, unix.CAP_FSETID) {
		return err
	}
	_, err = f.client.SetAttr(ctx, ino, wire.SetAttr{Valid: wire.SetKill})
	f.notify.Attr(ino) // execve(2) goes by the mode that the kernel has
	if err != nil {
		return err
	}
	return f.killSgid(ctx, ino, h)
}

// killSgid completes wire.SetKill, which leaves sgid on a file without group-execute. Linux takes that, too, unless the
// caller is in the file's group, and only the mount knows the caller's groups.
func (f *fileSystem) killSgid(ctx *transport.Request, ino inode.Ino, h *gofuse.InHeader) error {
	if capable(h, unix.CAP_FSETID) {
		return nil
	}
	n, err := f.client.GetAttr(ctx, ino)
	a := &n.Attr
	if err != nil || !access.SgidOutlivesKill(a) || slices.Contains(groupsOf(ctx, &h.Caller), a.Gid) {
		return err
	}
	_, err = f.client.SetAttr(ctx, ino, wire.ClearingIDs(a.Mode))
	f.notify.Attr(ino)
	if errors.Is(err, status.Perm) {
		return nil // the mode of an append-only file cannot be set
	}
	return err
}
