package fsys

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/wire"
)

// Mkdir creates a directory. perm must have no bits but 0o777.
func (r *Root) Mkdir(ctx context.Context, name string, perm fs.FileMode) error {
	return r.at(ctx, "mkdir", name, never, func(c *call, p *place) error {
		m, err := c.creation(p, inode.Dir, perm)
		if err == nil {
			_, err = c.client.Make(ctx, m)
		}
		return err
	})
}

// MkdirAll creates a directory and those above it, as far as they are missing.
func (r *Root) MkdirAll(ctx context.Context, name string, perm fs.FileMode) error {
	err := r.Mkdir(ctx, name, perm)
	if i := strings.LastIndexByte(strings.TrimRight(name, "/"), '/'); i > 0 && errors.Is(err, fs.ErrNotExist) {
		if err := r.MkdirAll(ctx, name[:i], perm); err != nil {
			return err
		}
		err = r.Mkdir(ctx, name, perm)
	}
	if errors.Is(err, fs.ErrExist) {
		if _, other := r.OpenRoot(ctx, name); !errors.Is(other, fs.ErrNotExist) {
			return pathError(ctx, "mkdir", name, errors.Unwrap(other))
		}
	}
	return err
}

// creation checks that the user may create an inode at a place, and returns the request for it.
func (c *call) creation(p *place, kind inode.Kind, perm fs.FileMode) (wire.Make, error) {
	if perm&^fs.ModePerm != 0 {
		return wire.Make{}, syscall.EINVAL
	}
	m := wire.Make{Parent: p.dir().Ino, Name: p.name, What: kind, Mode: uint32(perm), Uid: c.who.Uid, Gid: c.who.Gid}
	return m, cmp.Or(p.free(kind), c.writable(), c.who.MayAdd(p.dir()))
}

// Symlink creates newname as a symbolic link to oldname, which may lie outside the Root.
func (r *Root) Symlink(ctx context.Context, oldname, newname string) error {
	return linkError(ctx, "symlink", oldname, newname, r.retry(ctx, func(c *call) error {
		p, err := c.walk(newname, never)
		if err := cmp.Or(checkPath(oldname), err); err != nil {
			return err
		}
		m, err := c.creation(p, inode.Symlink, fs.ModePerm)
		if err == nil {
			m.Target = oldname
			_, err = c.client.Make(ctx, m)
		}
		return err
	}))
}

// Readlink returns the target of a symbolic link.
func (r *Root) Readlink(ctx context.Context, name string) (string, error) {
	var target []byte
	err := r.on(ctx, "readlink", name, withSlash, func(c *call, n *access.Inode) (err error) {
		if n.Kind != inode.Symlink {
			return syscall.EINVAL
		}
		target, err = c.client.Readlink(ctx, n.Ino)
		return err
	})
	return string(target), err
}

// Link creates newname as a hard link to oldname. If that is a symbolic link, it is not followed.
func (r *Root) Link(ctx context.Context, oldname, newname string) error {
	return linkError(ctx, "link", oldname, newname, r.retry(ctx, func(c *call) error {
		from, err := c.walk(oldname, withSlash)
		if err != nil {
			return err
		}
		to, err := c.walk(newname, never)
		if err := cmp.Or(from.exists(), err); err != nil {
			return err
		}
		if err := cmp.Or(to.free(inode.File), c.writable(), c.who.MayLink(to.dir(), from.node)); err != nil {
			return err
		}
		if from.node.Kind == inode.Dir {
			return syscall.EPERM
		}
		_, err = c.client.Link(ctx, from.node.Ino, to.dir().Ino, to.name)
		return err
	}))
}

// Rename moves oldname to newname. As by rename(2), a file replaces a file, and a directory an empty directory.
func (r *Root) Rename(ctx context.Context, oldname, newname string) error {
	return linkError(ctx, "rename", oldname, newname, r.retry(ctx, func(c *call) error {
		from, err := c.walk(oldname, never)
		if err != nil {
			return err
		}
		to, err := c.walk(newname, never)
		if err != nil {
			return err
		}
		return c.rename(from, to)
	}))
}

// rename looks for errors in the order in which Linux does.
func (c *call) rename(from, to *place) error {
	if from.dots() || to.dots() {
		return syscall.EBUSY
	}
	switch err := cmp.Or(c.writable(), from.exists()); {
	case err != nil:
		return err
	case to.slash && from.node.Kind != inode.Dir:
		return syscall.ENOTDIR
	case to.below(from.node):
		return syscall.EINVAL
	case from.below(to.node):
		return syscall.ENOTEMPTY
	case to.node != nil && to.node.Ino == from.node.Ino:
		return nil
	}
	err := cmp.Or(c.who.MayRemove(from.dir(), from.node), c.mayTake(to, from.node.Kind))
	if err == nil && from.dir().Ino != to.dir().Ino {
		err = c.who.MayReparent(from.node)
	}
	if err != nil {
		return err
	}
	var flags uint32
	if to.node == nil && access.Sticky(&to.dir().Attr) { // what appears there meanwhile may be another user's
		flags = wire.RenameNoReplace
	}
	return overtaken(c.client.RenameBy(c.ctx, from.dir().Ino, from.name, to.dir().Ino, to.name, flags, c.remover()))
}

// mayTake checks that an inode of this kind may take a place, from whatever has it.
func (c *call) mayTake(p *place, kind inode.Kind) error {
	if p.node == nil {
		return c.who.MayAdd(p.dir())
	}
	switch err := c.who.MayRemove(p.dir(), p.node); {
	case err != nil:
		return err
	case kind == inode.Dir && p.node.Kind != inode.Dir:
		return syscall.ENOTDIR
	case kind != inode.Dir && p.node.Kind == inode.Dir:
		return syscall.EISDIR
	}
	return nil
}
