package fsys

import (
	"cmp"
	"context"
	"math"
	"os"
	"syscall"

	"github.com/varvefs/varve/wire"
)

var lockTypes = map[int]uint8{
	syscall.LOCK_SH: wire.LockRead, syscall.LOCK_EX: wire.LockWrite, syscall.LOCK_UN: wire.LockFree,
}

// Flock takes or frees an advisory lock on a regular file. The lock holds against other Files, and against flock(2) in
// all mounts. how is [syscall.LOCK_SH], [syscall.LOCK_EX] or [syscall.LOCK_UN]. Flock waits until ctx or the context of
// the File ends and a master has dropped the request; with [syscall.LOCK_NB] added it fails with EWOULDBLOCK instead.
//
// A client that is cut off for too long loses its locks. Reads and writes then fail with [client.ErrLockLost].
func (f *File) Flock(ctx context.Context, how int) error {
	return f.use("flock", func() error {
		kind, known := lockTypes[how&^syscall.LOCK_NB]
		switch {
		case !known:
			return syscall.EINVAL
		case f.dir != nil:
			return syscall.EISDIR
		}
		waiting, stop := context.WithCancel(ctx)
		defer stop()
		defer context.AfterFunc(f.closing, stop)()
		f.locked.Store(true) // a request that is given up may be granted all the same
		if err := f.lock(waiting, kind, how&syscall.LOCK_NB == 0 && kind != wire.LockFree); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	})
}

func (f *File) lock(ctx context.Context, kind uint8, wait bool) error {
	_, err := f.file.Lock(ctx, wire.Lock{
		Owner: f.lockOwner, Pid: uint32(os.Getpid()), Flock: true, Type: kind, End: math.MaxInt64, Wait: wait,
	})
	return err
}
