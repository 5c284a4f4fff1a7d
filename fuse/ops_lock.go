package fuse

import (
	"context"
	"errors"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// lockEnd is how the kernel names the end of a lock that reaches to the end of
// the file (OFFSET_MAX).
const lockEnd = 1<<63 - 1

// GetLk is F_GETLK: who stands in the way of a lock.
func (f *fileSystem) GetLk(cancel <-chan struct{}, in *gofuse.LkIn, out *gofuse.LkOut) (code gofuse.Status) {
	defer f.meters.observe(opLock, time.Now(), &code)
	l, code := lockOf(f.nodes.Ino(in.NodeId), in)
	if code != gofuse.OK {
		return code
	}
	l.Test = true
	f.calls.AwaitBegun(in.Unique) // a RELEASE frees locks
	r, err := f.client.Lock(f.context(cancel, &in.InHeader), l)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	out.Lk = gofuse.FileLock{Start: r.Start, End: r.End, Typ: kernelLock(r.Type), Pid: r.Pid}
	return gofuse.OK
}

// SetLk takes or frees a lock without waiting.
func (f *fileSystem) SetLk(cancel <-chan struct{}, in *gofuse.LkIn) (code gofuse.Status) {
	defer f.meters.observe(opLock, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	ctx, since := f.context(cancel, &in.InHeader), h.open.Locks.Frees()
	code = f.setLock(ctx, h, in, false)
	who := state.Owner{ID: in.Owner, Flock: in.LkFlags&gofuse.LK_FLOCK != 0}
	if code == gofuse.EAGAIN && h.open.Locks.AwaitFree(ctx, who, since) {
		code = f.setLock(ctx, h, in, false)
	}
	return f.locked(ctx, h, in, code)
}

// locked follows setLock, with a context that no handled signal ends.
func (f *fileSystem) locked(ctx context.Context, h *handle, in *gofuse.LkIn, code gofuse.Status) gofuse.Status {
	if code == gofuse.OK && in.Lk.Typ != unix.F_UNLCK {
		f.catchUp(ctx, h.Ino, &in.InHeader)
	}
	return code
}

// SetLkw waits for the lock until it is interrupted. For a pause it withdraws its request, and then asks again.
func (f *fileSystem) SetLkw(cancel <-chan struct{}, in *gofuse.LkIn) (code gofuse.Status) {
	defer f.meters.observe(opLock, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	request := f.context(cancel, &in.InHeader)
	if in.Lk.Typ == unix.F_UNLCK { // it waits for no lock
		return f.setLock(request, h, in, false)
	}
	for {
		pause := f.conn.NextPause()
		ctx, stop := context.WithCancelCause(request)
		go func() {
			select {
			case <-cancel:
				stop(nil)
			case <-pause.Begun():
				stop(errWithdrawn)
			case <-ctx.Done():
			}
		}()
		code = f.setLock(ctx, h, in, true)
		if stop(nil); code != gofuse.EINTR || context.Cause(ctx) != errWithdrawn {
			return f.locked(request, h, in, code)
		}
		pause.Rest()
	}
}

var errWithdrawn = errors.New("the mount is being suspended")

// setLock asks for the lock.
func (f *fileSystem) setLock(ctx context.Context, h *handle, in *gofuse.LkIn, wait bool) gofuse.Status {
	l, code := lockOf(h.Ino, in)
	if code != gofuse.OK {
		return code
	}
	l.Wait = wait
	f.calls.AwaitBegun(in.Unique) // a RELEASE frees locks, and the next open file may get the same owner
	who := state.Owner{ID: in.Owner, Flock: l.Flock}
	if l.Type == wire.LockFree && !h.open.Locks.Owns(who) {
		return gofuse.OK
	}
	if l.Type != wire.LockFree {
		// Before it is had: when the wait is broken off while the lock is
		// being granted, the close of the file still frees it.
		if !h.open.Locks.Own(ctx, who, in.Fh) {
			return gofuse.EINTR
		}
	}
	locked := state.Range{First: l.Start, Last: l.End}
	if l.Type != wire.LockWrite && h.open.Locks.Exclusive(who, locked) {
		f.writeOwnStores(ctx, h, in.Pid)
	}
	_, err := h.file.Lock(ctx, l)
	if err == nil && l.Type == wire.LockWrite {
		h.open.Locks.Excludes(who, locked)
	} else if err == nil {
		h.open.Locks.Shares(who, locked)
	}
	if errors.Is(err, status.Interrupted) {
		return gofuse.EINTR
	}
	if errors.Is(err, status.NoSpace) {
		return gofuse.Status(unix.ENOLCK)
	}
	if err == nil && !l.Flock {
		f.removers.Locked(in.Pid, h.Ino, l.Type == wire.LockWrite)
	}
	return abi.StatusOfInode(err)
}

// unlock frees all that an owner has locked in a file that is closed, for which the kernel has written its pages.
func (f *fileSystem) unlock(ctx context.Context, h *handle, who state.Owner) {
	h.open.Stored(ctx)
	l := wire.Lock{Owner: who.ID, Flock: who.Flock, Type: wire.LockFree, End: lockEnd}
	if _, err := h.file.Lock(ctx, l); err != nil {
		f.log.Warn("unlock", "inode", h.Ino, "err", err)
	}
	h.open.Locks.Unlocked(who)
}

// lockOf translates the kernel's request.
func lockOf(ino inode.Ino, in *gofuse.LkIn) (wire.Lock, gofuse.Status) {
	l := wire.Lock{
		Ino: ino, Owner: in.Owner, Pid: in.Lk.Pid, Flock: in.LkFlags&gofuse.LK_FLOCK != 0,
		Start: in.Lk.Start, End: in.Lk.End,
	}
	switch in.Lk.Typ {
	case unix.F_RDLCK:
		l.Type = wire.LockRead
	case unix.F_WRLCK:
		l.Type = wire.LockWrite
	case unix.F_UNLCK:
		l.Type = wire.LockFree
	default:
		return l, gofuse.EINVAL
	}
	if l.Flock {
		l.Start, l.End = 0, lockEnd
	}
	return l, gofuse.OK
}

func kernelLock(t uint8) uint32 {
	switch t {
	case wire.LockRead:
		return unix.F_RDLCK
	case wire.LockWrite:
		return unix.F_WRLCK
	}
	return unix.F_UNLCK
}
