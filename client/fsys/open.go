package fsys

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/wire"
)

// Open opens a file or directory for reading. The File works until ctx ends.
func (r *Root) Open(ctx context.Context, name string) (*File, error) {
	return r.OpenFile(ctx, name, os.O_RDONLY, 0)
}

// Create opens a file for reading and writing. It empties the file, or creates it with mode 0o644. The File works until
// ctx ends.
func (r *Root) Create(ctx context.Context, name string) (*File, error) {
	return r.OpenFile(ctx, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
}

const openFlags = syscall.O_ACCMODE | os.O_APPEND | os.O_CREATE | os.O_EXCL | os.O_SYNC | os.O_TRUNC |
	syscall.O_NOFOLLOW | syscall.O_DIRECTORY | syscall.O_CLOEXEC | syscall.O_NONBLOCK

// OpenFile opens a file with the flags of [os.OpenFile], O_NOFOLLOW and O_DIRECTORY. A new file gets perm, which must
// have no bits but 0o777. Devices, pipes and sockets fail with ENXIO. The File works until ctx ends.
func (r *Root) OpenFile(ctx context.Context, name string, flag int, perm fs.FileMode) (*File, error) {
	creates := flag&os.O_CREATE != 0
	if flag&^openFlags != 0 || creates && flag&syscall.O_DIRECTORY != 0 || flag&syscall.O_ACCMODE == syscall.O_ACCMODE {
		return nil, pathError(ctx, "open", name, syscall.EINVAL)
	}
	exclusive := creates && flag&os.O_EXCL != 0
	last := always
	if creates {
		last &^= withSlash
	}
	if exclusive || flag&syscall.O_NOFOLLOW != 0 {
		last &^= withoutSlash
	}
	f := r.newFile(ctx, name, flag)
	err := r.at(ctx, "open", name, last, func(c *call, p *place) error {
		switch {
		case creates && p.slash && !p.dots():
			return syscall.EISDIR
		case exclusive, creates && p.node == nil:
			m, err := c.creation(p, inode.File, perm)
			if err == nil {
				err = f.create(m)
			}
			if exclusive {
				return err
			}
			return overtaken(err)
		case p.exists() != nil:
			return p.exists()
		}
		return f.open(c, p.node)
	})
	if err != nil {
		f.interrupt()
		return nil, err
	}
	return f, nil
}

// create opens a new file. It never opens one that has appeared meanwhile, for which no permission was checked.
func (f *File) create(m wire.Make) error {
	n, file, err := f.root.client.Create(f.ctx, m, uint32(f.flag|os.O_EXCL))
	f.ino, f.file = n.Attr.Ino, file
	return err
}

// open opens an inode that exists.
func (f *File) open(c *call, n *access.Inode) error {
	need := access.ToOpen(uint32(f.flag))
	writes := need&inode.MayWrite != 0
	err := c.who.May(n, need)
	if writes {
		err = cmp.Or(c.writable(), err)
	}
	f.ino, f.file = n.Ino, nil
	switch {
	case n.Kind != inode.Dir && f.flag&syscall.O_DIRECTORY != 0:
		return syscall.ENOTDIR
	case n.Kind == inode.Symlink:
		return syscall.ELOOP
	case n.Kind == inode.Dir && (writes || f.flag&os.O_CREATE != 0):
		return syscall.EISDIR
	case err != nil:
		return err
	case n.Kind == inode.Dir:
		f.dir, err = c.client.OpenDir(c.ctx, n.Ino)
		return err
	case n.Kind != inode.File:
		return syscall.ENXIO
	}
	f.file, err = c.client.OpenFile(c.ctx, n.Ino, uint32(f.flag&^os.O_TRUNC))
	if err == nil && f.flag&os.O_TRUNC != 0 {
		if err = f.truncate(c, n, 0); err != nil {
			_ = finish(f.ctx, f.release)
		}
	}
	return err
}

// ReadFile returns the content of a file.
func (r *Root) ReadFile(ctx context.Context, name string) ([]byte, error) {
	f, err := r.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// WriteFile empties a file, or creates it with perm, and writes data to it. It is neither atomic nor durable;
// [Root.ReplaceFile] is both.
func (r *Root) WriteFile(ctx context.Context, name string, data []byte, perm fs.FileMode) error {
	f, err := r.OpenFile(ctx, name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return cmp.Or(err, f.Close())
}
