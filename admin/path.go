package admin

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// OpenPath gives the file or directory with this path, which lies on a mount of this host. The
// mount answers (see wire.Tool): no key is needed, and users may change what they own. The error, or that of
// the first question, is status.Unsupported when there is no mount that does so.
func OpenPath(ctx context.Context, path string) (*Target, error) {
	p, err := within(ctx, func() (*place, error) { return openPlace(path) })
	if err != nil {
		return nil, err
	}
	return &Target{put: p.put, readOnly: p.readOnly, close: func() { _ = p.file.Close() }}, nil
}

// within waits for f no longer than for the end of ctx. A mount may answer late, when the masters
// are away; f then goes on until it does, or the process ends.
func within[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		v, err := f()
		done <- result{v, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, status.Errorf(status.Interrupted, "waiting for the mount")
	}
}

// place is a path as a mount is told of it.
type place struct {
	id       uint64   // of our frames
	file     *os.File // the file or directory itself, or the directory that has it
	name     string   // there; empty: it is the file itself
	ino      inode.Ino
	readOnly bool
}

// openPlace opens a file or directory. All else (to open a FIFO or a device has effects), and what
// the user may not read, is named in its directory.
func openPlace(path string) (*place, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	p := &place{id: rand.Uint64()}
	if st.Mode().IsRegular() || st.IsDir() {
		p.file, err = openToAsk(path)
	}
	if p.file == nil && (err == nil || errors.Is(err, fs.ErrPermission)) {
		err = p.openAbove(path, st)
	}
	if err != nil {
		return nil, err
	}
	var on unix.Statfs_t
	if err = unix.Fstatfs(int(p.file.Fd()), &on); err == nil && on.Type != unix.FUSE_SUPER_MAGIC {
		err = status.Errorf(status.Unsupported, "not on a Varve mount")
	}
	if err != nil {
		_ = p.file.Close()
		return nil, err
	}
	p.readOnly = on.Flags&unix.ST_RDONLY != 0
	return p, nil
}

// openAbove opens the directory that has path, of which st is known.
func (p *place) openAbove(path string, st os.FileInfo) error {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return err
	}
	if p.file, err = openToAsk(filepath.Dir(path)); err != nil {
		return err
	}
	p.name, p.ino = filepath.Base(path), inode.Ino(st.Sys().(*syscall.Stat_t).Ino)
	return nil
}

// openToAsk opens for ioctls. It does not wait, whatever path may have become.
func openToAsk(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
}

// put is a Target's.
func (p *place) put(ctx context.Context, what string, args []byte) ([]byte, error) {
	return within(ctx, func() ([]byte, error) {
		q := &wire.Tool{What: what, Args: args, Name: p.name, Ino: p.ino}
		r, err := p.ioctl(q)
		if status.CodeOf(err) == status.ReadOnly && strings.Contains(err.Error(), wire.ToolRouteUnknown) {
			id := binary.LittleEndian.AppendUint64(nil, p.id)
			if unix.Fsetxattr(int(p.file.Fd()), wire.ToolRouteXattr, id, 0) == unix.EROFS {
				return nil, status.ReadOnly
			}
			r, err = p.ioctl(q)
		}
		if err != nil {
			return nil, err
		}
		answer := r.Piece
		for len(answer) < int(r.Size) {
			more, err := p.ioctl(&wire.ToolMore{From: uint32(len(answer))})
			if err != nil {
				return nil, err
			}
			if len(more.Piece) == 0 {
				return nil, status.Errorf(status.BadMessage, "the answer ends after %d of %d bytes", len(answer), r.Size)
			}
			answer = append(answer, more.Piece...)
		}
		return answer, nil
	})
}

// ioctl sends one frame to the mount and returns its answer.
func (p *place) ioctl(m wire.Message) (*wire.ToolReply, error) {
	frame := wire.AppendFrame(make([]byte, 0, wire.ToolBuffer), wire.Header{Kind: m.Kind(), ID: p.id}, m, 0)
	if len(frame) > wire.ToolBuffer {
		return nil, status.Errorf(status.Invalid, "question of %d bytes", len(frame))
	}
	frame = frame[:wire.ToolBuffer]
	_, _, e := unix.Syscall(unix.SYS_IOCTL, p.file.Fd(), wire.ToolIoctl, uintptr(unsafe.Pointer(&frame[0])))
	switch e {
	case 0:
		return wire.DecodeToolReply(frame, p.id)
	case unix.ENOTTY, unix.ENOSYS, unix.EINVAL, unix.EOPNOTSUPP:
		return nil, status.Errorf(status.Unsupported, "the mount does not answer tools")
	}
	return nil, e
}
