package client

import (
	"cmp"
	"context"
	"syscall"

	"github.com/varvefs/varve/inode"
)

// A write can fail after it has returned. Each File that is open then has the failure until a sync returns it.
// No other call uses it up, since no program may see its error: the kernel closes the descriptors of a child that ends,
// and makes a short count of an error in the middle of a large write(2).

// lossRecord is what an inode has lost. As with Linux's errseq, each failure raises a counter, and each File has a cursor
// that shows how far it has reported them. Both are guarded by node.mu.
type lossRecord struct {
	seq   uint64
	err   error     // the last failure
	state lossState // for Files that are opened after it

	toRename bool // a rename has returned the last failure
}

// lossState is what a loss does to a File that was not open when it happened. Each state includes those before it.
type lossState uint8

const (
	lossReported   lossState = iota // nothing: a Sync has reported it, or there was none
	lossOfEarlier                   // the next Sync fails; an earlier mount on the same directory has lost the writes
	lossFailsSync                   // the next Sync fails
	lossFailsReads                  // reads fail, too; see readFailure
)

func (l *lossRecord) unreported() bool { return l.state != lossReported }

// lossCursor is how far a File has reported the failures of its inode.
type lossCursor struct {
	seq     uint64 // of the last one that a sync has reported
	toWrite bool   // a write has returned the last failure
	toRead  bool   // a read has
}

// Fail is for a caller that has acknowledged a write which then failed with err. It is reported like any lost write.
func (f *File) Fail(err error) {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	f.n.file().Fail(err)
}

// keepFailure keeps a new failure for the Files that are open, and for later ones in case none of them reports it. mu is
// held.
func (n *node) keepFailure(err error, later lossState) {
	n.loss.seq, n.loss.err = n.loss.seq+1, err
	n.raiseLoss(later)
	n.c.reportLoss(n.ino)
	for f := n.files.first; f != nil; f = f.fence.next {
		f.cursor.toWrite, f.cursor.toRead = false, false
		f.save()
	}
}

// behind returns the failure that no sync of the File has reported, or nil. mu is held.
func (f *File) behind() error {
	if f.cursor.seq == f.n.loss.seq {
		return nil
	}
	return f.n.loss.err
}

// unreported returns the failure that the File has, or nil. mu is held.
func (f *File) unreported() error {
	if f.fence.lostWrites && f.flags&syscall.O_ACCMODE != syscall.O_RDONLY {
		return ErrWritesLost
	}
	return f.behind()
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
	if f.cursor.toWrite {
		return nil
	}
	err := f.failure(ctx)
	if f.cursor.toWrite = err != nil; f.cursor.toWrite {
		f.save()
	}
	return err
}

// renameFailure keeps a file that has lost writes from replacing another one. It fails once, and leaves the loss to Sync.
func (n *node) renameFailure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.failsRename() {
		return nil
	}
	n.loss.toRename = true
	return ErrWritesLost
}

// firstNameFailure keeps a file of O_TMPFILE from getting a name while it has a loss that no Sync has reported.
func (n *node) firstNameFailure(ctx context.Context) error {
	n.mu.Lock()
	lost := n.loss.unreported() && n.attr.Kind != inode.Dir
	n.mu.Unlock()
	if !lost {
		return nil
	}
	switch file, err := n.c.GetAttr(ctx, n.ino); {
	case err == nil && file.Attr.Nlink > 0:
		return nil
	case err != nil && ctx.Err() != nil:
		return err
	}
	return ErrWritesLost
}

// failsRename reports whether the file has a loss that neither a Sync nor a rename has returned. mu is held.
func (n *node) failsRename() bool {
	return n.loss.unreported() && !n.loss.toRename && n.attr.Kind != inode.Dir
}

// readFailure keeps a program from taking old bytes or zeros for those that were given up. One error is not enough,
// since the kernel ignores that of a read-ahead. So reads fail until a sync has reported the loss, or a File that they
// have failed is closed; those of a writer fail until it has had the error itself. mu is held.
func (f *File) readFailure() error {
	writer := f.flags&syscall.O_ACCMODE != syscall.O_RDONLY
	if f.cursor.toWrite || f.n.loss.state != lossFailsReads && (!writer || f.unreported() == nil) {
		return nil
	}
	f.cursor.toRead = true
	return ErrWritesLost
}

// AcceptLoss is for a file that its user has had repaired, and so knows to have old bytes or zeros. Writes that the client
// has given up do not fail its reads any more. A Sync still reports them.
func AcceptLoss(c *Client, ino inode.Ino) {
	c.withNode(ino, func(n *node) { n.loss.state = min(n.loss.state, lossFailsSync) })
}

// syncWrite ends a write with WriteFlags.Sync. It fails if there were more failures than before the write, even if
// another call has reported them. mu is held before and after.
func (f *File) syncWrite(ctx context.Context, before uint64) error {
	if err := f.n.fsync(ctx, true); err != nil {
		return err
	}
	if l := f.n.loss; l.seq != before {
		return cmp.Or(f.fence.err(), f.writeFailure(ctx), l.err)
	}
	if f.unreported() != nil {
		return f.fence.err() // an earlier write has returned it
	}
	return f.syncFailure(ctx) // a loss before the open meets the first part of a write(2), whose error is seen
}

// syncFailure is the error of a sync that has written all that there is. mu is held before and after.
func (f *File) syncFailure(ctx context.Context) error {
	fenced, err := f.fence.err(), f.failure(ctx)
	if err == nil && fenced == nil && f.n.loss.unreported() {
		err = ErrWritesLost
	}
	if err != nil && ctx.Err() == nil { // else the program is being killed
		f.saved.reporting()
		f.cursor.seq, f.n.loss.state = f.n.loss.seq, lossReported
		f.save()
	}
	return cmp.Or(fenced, err)
}
