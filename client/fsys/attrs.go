package fsys

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Chmod sets the permissions, and the setuid, setgid and sticky bits.
func (r *Root) Chmod(ctx context.Context, name string, mode fs.FileMode) error {
	return r.on(ctx, "chmod", name, always, func(c *call, n *access.Inode) error { return c.chmod(n, mode) })
}

// Chmod is [Root.Chmod] for an open file.
func (f *File) Chmod(mode fs.FileMode) error {
	return f.on("chmod", func(c *call, n *access.Inode) error { return c.chmod(n, mode) })
}

func (c *call) chmod(n *access.Inode, mode fs.FileMode) error {
	bits, err := c.who.Chmod(n, modeBits(mode))
	if err := cmp.Or(c.writable(), err); err != nil {
		return err
	}
	return c.set(n, wire.SetAttr{Valid: inode.SetMode, Mode: bits})
}

// Chown sets the owner and the group; -1 leaves either as it is.
func (r *Root) Chown(ctx context.Context, name string, uid, gid int) error {
	return r.on(ctx, "chown", name, always, func(c *call, n *access.Inode) error { return c.chown(n, uid, gid) })
}

// Lchown is [Root.Chown], but changes a symbolic link itself.
func (r *Root) Lchown(ctx context.Context, name string, uid, gid int) error {
	return r.on(ctx, "lchown", name, withSlash, func(c *call, n *access.Inode) error { return c.chown(n, uid, gid) })
}

// Chown is [Root.Chown] for an open file.
func (f *File) Chown(uid, gid int) error {
	return f.on("chown", func(c *call, n *access.Inode) error { return c.chown(n, uid, gid) })
}

func (c *call) chown(n *access.Inode, uid, gid int) error {
	if min(uid, gid) < -1 || int64(max(uid, gid)) >= access.NoOwner {
		return syscall.EINVAL
	}
	var s wire.SetAttr
	if uid != -1 {
		s.Valid, s.Uid = inode.SetUid, uint32(uid)
	}
	if gid != -1 {
		s.Valid, s.Gid = s.Valid|inode.SetGid, uint32(gid)
	}
	if err := c.maySet(n, &s); err != nil || s.Valid == 0 {
		return err
	}
	if err := c.killSgid(n); err != nil {
		return err
	}
	return c.set(n, s)
}

// Chtimes sets the times of access and modification; the zero Time leaves either as it is.
func (r *Root) Chtimes(ctx context.Context, name string, atime, mtime time.Time) error {
	return r.on(ctx, "chtimes", name, always, chtimes(atime, mtime))
}

// Chtimes is [Root.Chtimes] for an open file.
func (f *File) Chtimes(atime, mtime time.Time) error { return f.on("chtimes", chtimes(atime, mtime)) }

func chtimes(atime, mtime time.Time) func(*call, *access.Inode) error {
	var s wire.SetAttr
	epoch := time.Unix(0, 0) // Sub saturates where UnixNano would overflow
	if !atime.IsZero() {
		s.Valid, s.Atime = inode.SetAtime, int64(atime.Sub(epoch))
	}
	if !mtime.IsZero() {
		s.Valid, s.Mtime = s.Valid|inode.SetMtime, int64(mtime.Sub(epoch))
	}
	return func(c *call, n *access.Inode) error {
		if err := c.maySet(n, &s); err != nil || s.Valid == 0 {
			return err
		}
		return c.set(n, s)
	}
}

func (c *call) maySet(n *access.Inode, s *wire.SetAttr) error {
	return cmp.Or(c.writable(), c.who.MaySet(n, s.Valid, &inode.Attr{Uid: s.Uid, Gid: s.Gid}))
}

func (c *call) set(n *access.Inode, s wire.SetAttr) error {
	if err := c.ctx.Err(); err != nil {
		return err
	}
	return finish(c.ctx, func(ctx context.Context) error {
		_, err := c.client.SetAttr(ctx, n.Ino, s)
		return err
	})
}

// killSgid completes inode.SetKill for a file whose content or owner changes.
func (c *call) killSgid(n *access.Inode) error {
	if !access.SgidOutlivesKill(&n.Attr) || c.who.MayKeepSgid(n.Gid) {
		return nil
	}
	err := c.set(n, wire.ClearingIDs(n.Mode))
	if errors.Is(err, status.Perm) {
		return nil // the mode of an append-only file cannot be set
	}
	return err
}
