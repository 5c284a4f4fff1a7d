package fsys

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Remove removes a file, a symbolic link or an empty directory.
func (r *Root) Remove(ctx context.Context, name string) error {
	return r.at(ctx, "remove", name, never, func(c *call, p *place) error { return c.remove(p, c.remover()) })
}

// RemoveAll removes a name and everything below it, where it follows no symbolic link. It removes what it can and
// returns the first error; a name that does not exist is none. The trash restores together what one call has removed.
func (r *Root) RemoveAll(ctx context.Context, name string) error {
	by := r.begin(ctx).remover()
	return unlessMissing(r.at(ctx, "removeall", name, never, func(c *call, p *place) error {
		if p.dots() {
			return syscall.EINVAL
		}
		p.slash = false
		return c.removeAll(p, by)
	}))
}

func unlessMissing(err error) error {
	if gone(err) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (c *call) remove(p *place, by *wire.Remover) error {
	switch {
	case p.name == ".":
		return syscall.EINVAL
	case p.name == "..":
		return syscall.ENOTEMPTY
	case p.node == nil:
		return syscall.ENOENT
	}
	if p.node.Ino.ReadOnly() {
		return syscall.EROFS
	}
	if err := cmp.Or(c.writable(), c.who.MayRemove(p.dir(), p.node), p.exists()); err != nil {
		return err
	}
	return c.client.RemoveBy(c.ctx, p.dir().Ino, p.name, p.node.Kind == inode.Dir, by)
}

func (c *call) removeAll(p *place, by *wire.Remover) error {
	if err := c.remove(p, by); err == nil || err == syscall.EROFS || p.node == nil || p.node.Kind != inode.Dir {
		return err
	}
	entries, first := c.list(p.node, p.name)
	inside := c.in(p.node.Ino)
	for _, e := range entries {
		if err := c.ctx.Err(); err != nil {
			return err
		}
		child, err := inside.walk(e.Name(), never)
		if err == nil {
			err = c.removeAll(child, by)
		}
		first = cmp.Or(first, unlessMissing(err))
	}
	if first != nil {
		return first
	}
	return c.remove(p, by)
}

// remover names the user and the program to the trash. Each call is a run of its own: a server removes unrelated files
// all day, which must not come back together.
func (c *call) remover() *wire.Remover {
	return &wire.Remover{Uid: c.who.Uid, Pid: uint32(os.Getpid()), Run: rand.Uint32(), Command: command()}
}

var command = sync.OnceValue(func() string {
	path, _ := os.Executable()
	_, name := filepath.Split(path)
	return name[:min(len(name), wire.MaxCommand)]
})
