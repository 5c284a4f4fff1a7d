package client

import (
	"cmp"
	"context"
	"syscall"

	"github.com/varvefs/varve/status"
)

// A write can fail after it has returned. Each File that is open then has the failure until a sync returns it.
// No other call uses it up, since no program may see its error: the kernel closes the descriptors of a child that ends,
// and makes a short count of an error in the middle of a large write(2).

// loss is what an inode has lost, until a Sync has reported it. It is guarded by node.mu.
type loss struct {
	failed     error // a lost change or write, for the next Sync
	failsReads bool  // see readFailure
	earlier    bool  // it is that of an earlier mount on the same directory
}

// Fail is for a caller that has acknowledged a write which then failed with err. It is reported like any lost write.
func (f *File) Fail(err error) {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	f.n.file().Fail(err)
}

// keepFailure keeps a new failure for the Files that are open, and for the next Sync in case none of them reports it.
// mu is held.
func (n *node) keepFailure() {
	n.loss = loss{failed: ErrWritesLost, failsReads: true}
	if err, _ := n.data.Failure(); n.c.closing.Load() {
		n.c.closeErr.CompareAndSwap(nil, &err)
	}
	for f := n.files.first; f != nil; f = f.fence.next {
		f.warned, f.readFailed = false, false
		f.save()
	}
}

// unreported returns the failure that the File has, or nil. mu is held.
func (f *File) unreported() error {
	if f.fence.lostWrites && f.flags&syscall.O_ACCMODE != syscall.O_RDONLY {
		return ErrWritesLost
	}
	if d := f.n.data; d != nil {
		if err, count := d.Failure(); count != f.seen {
			return err
		}
	}
	if f.saved.owed != status.OK {
		return status.Errorf(f.saved.owed, "an earlier write to inode %d", f.n.ino)
	}
	return nil
}

// failure is unreported, but returns an error only when the kernel has forgotten what was lost. mu is held before and
// after, and all the time if there is no error.
func (f *File) failure(ctx context.Context) error {
	err := f.unreported()
	for err != nil && f.n.data != nil && f.n.data.invalidations > 0 {
		if f.n.await(ctx) != nil {
			break // the lost write is the worse news
		}
	}
	return err
}

// writeFailure is failure, once: it stops a writer early, and lets it write again.
func (f *File) writeFailure(ctx context.Context) error {
	if f.warned {
		return nil
	}
	err := f.failure(ctx)
	if f.warned = err != nil; f.warned {
		f.save()
	}
	return err
}

// readFailure keeps a program from taking old bytes or zeros for those that were given up. One error is not enough,
// since the kernel ignores that of a read-ahead. So reads fail until a sync has reported the loss, or a File that they
// have failed is closed; those of a writer fail until it has had the error itself. mu is held.
func (f *File) readFailure() error {
	writer := f.flags&syscall.O_ACCMODE != syscall.O_RDONLY
	if f.warned || !f.n.failsReads && (!writer || f.unreported() == nil) {
		return nil
	}
	f.readFailed = true
	return ErrWritesLost
}

// syncWrite ends a write with WriteFlags.Sync. It fails if there were more failures than before the write, even if
// another call has reported them. mu is held before and after.
func (f *File) syncWrite(ctx context.Context, before uint64) error {
	if err := f.n.fsync(ctx, true); err != nil {
		return err
	}
	if err, count := f.n.data.Failure(); count != before {
		return cmp.Or(f.fence.err(), f.writeFailure(ctx), err)
	}
	if f.unreported() != nil {
		return f.fence.err() // an earlier write has returned it
	}
	return f.syncFailure(ctx) // a loss before the open meets the first part of a write(2), whose error is seen
}

// syncFailure is the error of a sync that has written all that there is. mu is held before and after.
func (f *File) syncFailure(ctx context.Context) error {
	fenced, err := f.fence.err(), f.failure(ctx)
	if err == nil && fenced == nil {
		err = f.n.failed
	}
	if err != nil && ctx.Err() == nil { // else the program is being killed
		f.saved.reporting()
		f.saved.owed, f.n.loss = status.OK, loss{}
		if d := f.n.data; d != nil {
			_, f.seen = d.Failure()
		}
		f.save()
	}
	return cmp.Or(fenced, err)
}
