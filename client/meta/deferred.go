package meta

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A rename or link of a file with unsynced writes is deferred: it leaves the line and counts as in flight, like a Slow
// change that the master has not executed yet, but is sent only after Synced. So creations pass it, and the files of a
// loop of create, write and rename share their flushes. Later renames, links, removals and changes of the same inodes
// are deferred behind it. All that the files need from the line has left before, so the wait depends on no change.

// overtakenMost is how many changes may pass a deferred one. The master refuses a request ID that is too far behind.
const overtakenMost = 4 * Most

// Deferred lists the deferred changes, in order. The list is valid until the queue changes.
func (q *Queue[C]) Deferred() []C { return q.deferred }

// Synced notes that a change need not wait for writes any more.
func (q *Queue[C]) Synced(o *Op) { o.Unsynced = false }

// WasDeferred reports whether later changes may have reached the master first for that reason, or as a
// passingRemoval.
func (o *Op) WasDeferred() bool { return o.deferred }

// defers keeps a change that has left the line, if it must not be sent yet.
func (q *Queue[C]) defers(c C) bool {
	o := c.Base()
	if !o.Unsynced && !q.followsDeferred(o) {
		return false
	}
	o.deferred, q.deferred = true, append(q.deferred, c)
	q.subjects[o.subject()]++
	return true
}

// followsDeferred is false for creations and for attributes of directories, which keep their order among each other.
func (q *Queue[C]) followsDeferred(o *Op) bool {
	return len(q.deferred) > 0 && (o.keepsOrder() || o.Free && q.subjects[o.Made] > 0)
}

// subject is the inode whose later changes of attributes must not pass this change.
func (o *Op) subject() inode.Ino { return cmp.Or(o.Publishes, o.Made) }

// behindDeferred reports whether a change whose caller waits has to wait for a deferred one.
func (q *Queue[C]) behindDeferred(o *Op) bool {
	return q.overtaken() || len(q.deferred) > 0 && q.deferred[0].Base().place < o.place && o.keepsOrder()
}

// keepsOrder reports whether a change follows deferred ones of other inodes, too. A removal may take the
// file that a deferred one supersedes.
func (o *Op) keepsOrder() bool {
	_, removes := o.Req.(*wire.Remove)
	return removes || o.Publishes != 0
}

func (q *Queue[C]) overtaken() bool {
	return len(q.deferred) > 0 && q.places-q.deferred[0].Base().place > overtakenMost
}

// nextDeferred takes out the first deferred change, if it may be sent.
func (q *Queue[C]) nextDeferred() (c C, ok bool) {
	if len(q.deferred) == 0 || q.deferred[0].Base().Unsynced {
		return c, false
	}
	c = q.deferred[0]
	clear(q.deferred[:1])
	q.deferred = q.deferred[1:]
	less(q.subjects, c.Base().subject())
	return c, true
}
