package fsys

import (
	"context"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
)

// ReadDir returns all entries of a directory, sorted by name. Their method Info works until ctx ends.
func (r *Root) ReadDir(ctx context.Context, name string) (entries []fs.DirEntry, err error) {
	err = r.on(ctx, "readdir", name, always, func(c *call, n *access.Inode) (err error) {
		entries, err = c.list(n, name)
		return err
	})
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, err
}

func (c *call) list(dir *access.Inode, name string) ([]fs.DirEntry, error) {
	f := c.newFile(c.ctx, name, os.O_RDONLY|syscall.O_DIRECTORY)
	defer f.interrupt()
	if err := f.open(c, dir); err != nil {
		return nil, err
	}
	defer f.Close()
	return f.readDir(0)
}

// ReadDir implements [fs.ReadDirFile]: it returns the next n entries, or with n <= 0 all that are left, unsorted.
func (f *File) ReadDir(n int) (entries []fs.DirEntry, err error) {
	err = f.move("readdir", func() (err error) {
		entries, err = f.readDir(n)
		return err
	})
	return entries, err
}

func (f *File) readDir(n int) (entries []fs.DirEntry, err error) {
	if f.dir == nil {
		return nil, syscall.ENOTDIR
	}
	inside := f.root.begin(f.ctx).in(f.ino)
	err = f.dir.Read(f.closing, f.cookie, func(e client.DirEntry) bool {
		if n > 0 && len(entries) == n {
			return false
		}
		entries, f.cookie = append(entries, &dirEntry{inside, e.Name, e.Node.Attr.Kind}), e.Cookie
		return true
	})
	if err == nil && n > 0 && len(entries) == 0 {
		err = io.EOF
	}
	return entries, err
}

// dirEntry is an fs.DirEntry.
type dirEntry struct {
	dir  *call
	name string
	kind inode.Kind
}

func (e *dirEntry) Name() string      { return e.name }
func (e *dirEntry) IsDir() bool       { return e.kind == inode.Dir }
func (e *dirEntry) Type() fs.FileMode { return modeTypes[e.kind] }
func (e *dirEntry) String() string    { return fs.FormatDirEntry(e) }

// Info needs the permission to search the directory. The listing has left the answer in the client's cache.
func (e *dirEntry) Info() (fs.FileInfo, error) { return e.dir.Lstat(e.dir.ctx, e.name) }
