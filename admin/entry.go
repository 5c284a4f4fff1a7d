package admin

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// OpenEntry is OpenPath for what the path itself names: a symbolic link is not followed.
func OpenEntry(ctx context.Context, path string) (*Target, error) {
	st, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if st.Mode()&os.ModeSymlink == 0 {
		return OpenPath(ctx, path)
	}
	p, err := within(ctx, func() (*place, error) {
		dir, err := openToAsk(filepath.Dir(path))
		if err != nil {
			return nil, err
		}
		var on unix.Statfs_t
		if err = unix.Fstatfs(int(dir.Fd()), &on); err == nil && on.Type != unix.FUSE_SUPER_MAGIC {
			err = status.Errorf(status.Unsupported, "not on a Varve mount")
		}
		if err != nil {
			_ = dir.Close()
			return nil, err
		}
		return &place{
			id: rand.Uint64(), file: dir, name: filepath.Base(path), ino: inode.Ino(st.Sys().(*syscall.Stat_t).Ino), readOnly: on.Flags&unix.ST_RDONLY != 0,
		}, nil
	})
	if err != nil {
		return nil, err
	}
	return &Target{put: p.put, readOnly: p.readOnly, close: func() { _ = p.file.Close() }}, nil
}

// InodeOf returns the inode that a path on a mount names, as the masters know it: st_ino can be another number. A
// symbolic link is not followed.
func InodeOf(ctx context.Context, path string) (inode.Ino, error) {
	t, err := OpenEntry(ctx, path)
	if err == nil {
		defer t.Close()
		var r *wire.ClusterReply
		if r, err = ask[wire.ClusterReply](ctx, t.put, wire.AskCluster, nil); err == nil && r.Ino != 0 {
			return inode.Ino(r.Ino), nil
		}
	}
	if err != nil && !errors.Is(err, status.Unsupported) {
		return 0, err
	}
	st, err := os.Lstat(path) // the mount is older than 0.7.0
	if err != nil {
		return 0, err
	}
	return inode.Ino(st.Sys().(*syscall.Stat_t).Ino), nil
}
