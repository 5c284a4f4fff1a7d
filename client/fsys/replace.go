package fsys

import (
	"cmp"
	"context"
	"crypto/rand"
	"io/fs"
	"os"
	"syscall"

	"github.com/varvefs/varve/client/internal/noasync"
	"github.com/varvefs/varve/inode"
)

// ReplaceFile creates or replaces a file atomically and durably. It calls write once with a new file that has perm and
// no name yet; write fills it, may set its attributes, and must not close it. If write fails, nothing changes and its
// error is returned. Readers see the old file or the whole new one, also after a crash.
//
// The new file takes nothing over from the old one, and a symbolic link is replaced, not followed. A program that is
// killed at the last step can leave the new file in the directory, under a name that begins with ".varve-replace-".
func (r *Root) ReplaceFile(ctx context.Context, name string, perm fs.FileMode, write func(*File) error) error {
	const op = "replace"
	f := r.newFile(ctx, name, os.O_RDWR)
	defer f.interrupt()
	var dir inode.Ino
	var base string
	err := r.at(ctx, op, name, never, func(c *call, p *place) error {
		m, err := c.creation(&place{dirs: p.dirs}, inode.File, perm)
		if err := cmp.Or(err, c.mayReplace(p)); err != nil {
			return err
		}
		dir, base = m.Parent, p.name
		return f.create(m)
	})
	if err != nil {
		return err
	}
	defer f.Close() // Sync reports what this could
	if err := write(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	// Dir.Sync would not do: it cannot tell whose change was lost.
	err = r.retry(noasync.With(ctx), func(c *call) error { return c.in(dir).publish(f.ino, base) })
	return pathError(ctx, op, name, err)
}

// mayReplace checks that a new file may take a place.
func (c *call) mayReplace(p *place) error {
	switch {
	case p.slash || p.dots():
		return syscall.EISDIR
	case p.node != nil && !p.dir().Extra.MayTake(): // the temporary name would stay for ever
		return syscall.EPERM
	}
	return c.mayTake(p, inode.File)
}

// publish gives a file its first name, in the root of the call.
func (c *call) publish(file inode.Ino, name string) error {
	p, err := c.walk(name, never)
	if err == nil {
		err = c.mayReplace(p) // the writing may have taken long
	}
	if err != nil {
		return err
	}
	if p.node == nil {
		_, err = c.client.Link(c.ctx, file, c.dir, name)
		return overtaken(err)
	}
	temporary, by := ".varve-replace-"+rand.Text(), c.remover()
	return finish(c.ctx, func(ctx context.Context) error {
		lasting := context.WithoutCancel(ctx) // the temporary name must not stay
		if _, err := c.client.Link(lasting, file, c.dir, temporary); err != nil {
			return err
		}
		err := ctx.Err() // a caller who has given up may have written a newer file since
		if err == nil {
			err = c.client.RenameBy(ctx, c.dir, temporary, c.dir, name, 0, by)
		}
		if err != nil {
			by.Cause = inode.Temporary
			_ = c.client.RemoveBy(lasting, c.dir, temporary, false, by)
		}
		return err
	})
}
