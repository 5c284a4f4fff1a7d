package client

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A program that has lost an advisory lock cannot know it, and would overwrite what the next holder writes. So, as
// with NFSv4, its File is fenced: all I/O through it fails until it is closed. The session learns of the loss before
// it gets any capability back, so that a check behind node.enter is never too early.

// ErrLockLost is the error of a File whose program has lost an advisory lock on the file. Its code is status.IO.
var ErrLockLost = status.Errorf(status.IO, "a lock on the file was lost; close the file and open it again")

// lockOwner is who locks, as in wire.Lock.
type lockOwner struct {
	id    uint64
	flock bool
}

// fence is what a File knows of its locks. Guarded by node.mu, but for lost.
type fence struct {
	owners *[]lockOwner // that have locked through the File; nil: none ever has
	thread uint32       // that opened it; 0: unknown
	lost   atomic.Bool

	// Of an inherited File; they do not change.
	anyOwner   bool // somebody had locked through it
	lostWrites bool // why it is fenced

	prev, next *File // in openFiles
}

// err is ErrLockLost, ErrWritesLost or nil.
func (x *fence) err() error {
	if x.lostWrites {
		return ErrWritesLost
	}
	if x.lost.Load() {
		return ErrLockLost
	}
	return nil
}

func (x *fence) has(o lockOwner) bool {
	return x.anyOwner || x.owners != nil && slices.Contains(*x.owners, o)
}

func (x *fence) add(o lockOwner) {
	if x.owners == nil {
		x.owners = new([]lockOwner)
	}
	if !x.has(o) {
		*x.owners = append(*x.owners, o)
	}
}

func (x *fence) remove(o lockOwner) {
	if x.owners != nil {
		*x.owners = slices.DeleteFunc(*x.owners, func(have lockOwner) bool { return have == o })
	}
}

// openedIn says whether a process of this host has opened the File.
func (x *fence) openedIn(process uint32) bool {
	if x.thread == 0 || process == 0 {
		return false
	}
	err := syscall.Tgkill(int(process), int(x.thread), 0) // signal 0 only asks whether the thread is of that process
	return err == nil || errors.Is(err, syscall.EPERM)
}

// openFiles are the Files of one inode. Guarded by node.mu.
type openFiles struct {
	first *File
	// fenced counts those that are fenced and may be mapped for writing. The kernel writes mapped pages back
	// through any File, and does not say which program has changed them.
	fenced int
}

func (l *openFiles) add(f *File) {
	if f.fence.next = l.first; l.first != nil {
		l.first.fence.prev = f
	}
	l.first = f
}

func (l *openFiles) remove(f *File) {
	x := &f.fence
	if x.prev != nil {
		x.prev.fence.next = x.next
	} else {
		l.first = x.next
	}
	if x.next != nil {
		x.next.fence.prev = x.prev
	}
	x.prev, x.next = nil, nil
	if x.lost.Load() && f.mappable() {
		l.fenced--
	}
}

func (f *File) mappable() bool { return f.flags&syscall.O_ACCMODE == syscall.O_RDWR }

// lose fences the Files through which a lost lock was taken. A record lock protects all that its process does to the
// file, so the others of that process are fenced, too; and all Files, if the lock was taken through none.
func (l *openFiles) lose(lock *wire.HeldLock) {
	o, known := lockOwner{lock.Owner, lock.Flock}, false
	for f := l.first; f != nil && !known; f = f.fence.next {
		known = f.fence.has(o)
	}
	for f := l.first; f != nil; f = f.fence.next {
		relies := !known || f.fence.has(o) || !lock.Flock && f.fence.openedIn(lock.Pid)
		if relies {
			l.fence(f)
		}
	}
}

// fence makes all I/O through f fail.
func (l *openFiles) fence(f *File) {
	if !f.fence.lost.Swap(true) && f.mappable() {
		l.fenced++
	}
	f.save()
}

// locksLost is session.Config.LocksLost. What was written under a lost lock and has not arrived is given up: the next
// holder may have read the file without it.
func (c *Client) locksLost(locks []wire.HeldLock) {
	for i := range locks {
		n := c.table.find(locks[i].Ino)
		if n == nil {
			continue
		}
		n.mu.Lock()
		n.files.lose(&locks[i])
		if n.data != nil {
			n.data.LostLock()
		}
		n.mu.Unlock()
		n.unpin()
	}
}

// OpenedBy names the thread of this host for which the File was opened. When its process loses a record lock on the
// file, the File fails with ErrLockLost, also if the lock was taken through another one.
func (f *File) OpenedBy(thread uint32) {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	f.fence.thread = thread
	f.save()
}

// fenced is a context whose requests to the master are not sent after f was fenced.
func (f *File) fenced(ctx context.Context) context.Context { return session.Fenced(ctx, f.fence.err) }

// enter is node.enter for I/O through f. After an error mu is not held.
func (f *File) enter(ctx context.Context, r inode.Rights) error {
	if err := f.fence.err(); err != nil {
		return err // without taking the capability from the new holder of the lock
	}
	if err := f.n.enter(ctx, r); err != nil {
		return err
	}
	err := f.fence.err()
	if err == nil && r == inode.R {
		err = f.readFailure()
	}
	if err != nil {
		f.n.leave(r)
		f.n.mu.Unlock()
	}
	return err
}
