package admin

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Tree is a path on a mount of this host, with all below it, open for a search.
type Tree struct {
	// Real is the absolute path without symbolic links.
	Real string
	// IsDir is false for a symbolic link to a directory, too.
	IsDir bool
	place *place
}

var errNoMount = status.Errorf(status.Unsupported, "it is not on a Varve mount")

// OpenTree opens a path as find(1) takes it: a symbolic link at its end is followed only before a slash. Unless it is a
// directory that the user may read, the user must be able to read the directory that has it.
func OpenTree(ctx context.Context, path string) (*Tree, error) {
	return within(ctx, func() (*Tree, error) {
		st, err := os.Lstat(path)
		if err != nil {
			return nil, err
		}
		p, err := openTop(path, st)
		if err != nil {
			return nil, err
		}
		var on unix.Statfs_t
		real, err := os.Readlink(fmt.Sprint("/proc/self/fd/", p.file.Fd()))
		if err == nil {
			err = unix.Fstatfs(int(p.file.Fd()), &on)
		}
		if err == nil && on.Type != unix.FUSE_SUPER_MAGIC {
			err = errNoMount
		}
		if err != nil {
			_ = p.file.Close()
			return nil, err
		}
		p.readOnly = on.Flags&unix.ST_RDONLY != 0
		return &Tree{Real: filepath.Join(real, p.name), IsDir: st.IsDir(), place: p}, nil
	})
}

func openTop(path string, st os.FileInfo) (p *place, err error) {
	p = &place{id: rand.Uint64()}
	dir, name := filepath.Split(strings.TrimRight(path, "/"))
	if st.IsDir() {
		p.file, err = os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
		if !errors.Is(err, os.ErrPermission) || name == "." || name == ".." {
			return p, err
		}
	}
	p.name, p.ino = name, inode.Ino(st.Sys().(*syscall.Stat_t).Ino)
	p.file, err = openToAsk(dir + ".")
	return p, err
}

// Close ends the use of the tree.
func (t *Tree) Close() { _ = t.place.file.Close() }

// Count returns about how many inodes are below a directory, or 0 if that is not known.
func (t *Tree) Count(ctx context.Context) uint64 {
	info, err := ask[wire.DirInfo](ctx, t.place.put, wire.AskDirInfo, wire.InoArgs{})
	if err != nil {
		return 0
	}
	return info.Inodes
}

// Find has the master search the tree, and calls each with one part of the answer after the other. An error of each
// ends the search.
func (t *Tree) Find(ctx context.Context, args wire.FindArgs, each func(*wire.FindReply) error) error {
	return t.search(ctx, wire.AskFind, args, each)
}

// Delete is Find that removes what matches. The caller removes the top if it is a directory that the user may read: see
// wire.FindReply.RemoveTop. When ctx ends, the part that is under way may still be carried out.
func (t *Tree) Delete(ctx context.Context, args wire.FindArgs, each func(*wire.FindReply) error) error {
	if t.place.readOnly {
		return status.ReadOnly
	}
	return t.search(ctx, wire.AskDelete, args, each)
}

func (t *Tree) search(ctx context.Context, what string, args wire.FindArgs, each func(*wire.FindReply) error) error {
	for args.From = nil; ; args.From = []wire.FindPlace{{}} { // the mount has the true position
		if ctx.Err() != nil {
			return status.Interrupted
		}
		r, err := ask[wire.FindReply](ctx, t.place.put, what, args)
		if err == nil {
			err = each(r)
		}
		if err != nil || len(r.Rest) == 0 {
			return err
		}
	}
}
