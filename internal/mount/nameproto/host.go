package nameproto

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Host is the process of a mount.
type Host interface {
	fileproto.Host
	Queue
	Writes

	// Pin returns the Inode for a number, and keeps it in the mount's table until Owner.Unpin.
	Pin(inode.Ino) *Inode
	// CallAfter is Call for a change that depends on a Commit, which it sends along. It stores the Commit's request ID in
	// after, a field of req. The Commit is sent whatever becomes of the change.
	CallAfter(ctx context.Context, commit *fileproto.Commit, after *uint64, req, reply wire.Message,
		install func(fileproto.Call, error)) error
	// Find asks the master which inode has a name.
	Find(ctx context.Context, dir inode.Ino, name string) (inode.Ino, error)
	// Crowded reports whether the mount has cached as many names as it may.
	Crowded() bool
	// Features are those that mount and master have agreed on.
	Features() wire.Features
	// Root is the directory that is mounted.
	Root() inode.Ino
	// Confined reports whether the mount has a credential.
	Confined() bool
	// SameQuotas reports whether the same quotas are known to count in two directories. No lock is held.
	SameQuotas(ctx context.Context, a, b *Inode) bool
	// Kernel returns nil if no program can refer to an inode without opening it.
	Kernel() Kernel
	// InvalidateName has the kernel drop a name. It does not wait.
	InvalidateName(meta.Name)
}

// Queue is the part of a Host that sends changes in the order of a meta.Queue. It calls Change.Install with the answer to
// each async operation, and Mount.CommitDeferred for those that are deferred.
type Queue interface {
	// WantsW reports whether the mount makes async operations at all, so that W on a directory is of use.
	WantsW() bool
	// Ready reports whether another async operation can be queued. adds: it takes memory of the masters.
	Ready(adds bool) bool
	// ReadyNameless is Ready for an operation on a file that has never had a name, which needs no intent log.
	ReadyNameless() bool
	// Add queues an async operation. The lock of its directory is held, so the order is the one that programs have seen.
	Add(*Change)
	// Persist waits until the queued operations would survive the death of the mount's processes. No lock is held.
	Persist(context.Context)
	// AwaitTurn waits until a change whose caller waits may be sent. No lock is held.
	AwaitTurn(context.Context, *Change) error
	// Concerns reports whether an unanswered async operation changes a name.
	Concerns(meta.Name) bool
	// Number takes one of the inode numbers that the master has reserved for the session.
	Number() (inode.Ino, bool)
}

// Writes is the part of a Host that knows the writes of all files. No lock is held, except for Congested.
type Writes interface {
	// Writing returns the files that may have unsynced writes, pinned.
	Writing() []*Inode
	// MayBeUnsafe reports whether some file may have unsynced writes or, with lost, a loss for Owner.LostWrites.
	MayBeUnsafe(lost bool) bool
	// Congested reports whether writes are known to be slow, or short of space.
	Congested() bool
	// Send starts to send the dirty extents of files.
	Send([]*fileproto.Inode)
	// SyncWrites is an fsync of many files.
	SyncWrites(context.Context, []Unsynced) error
}

// Kernel asks the kernel whether a program refers to an inode that it has not opened, as by a working directory or O_PATH.
type Kernel interface {
	// Uses reports whether a program refers to the inode. Unless it is sure, the inode may only be cached.
	Uses(inode.Ino) (uses, sure bool)
}

// Owner is the mount's object for an inode. Its lock is held, unless a method says otherwise.
type Owner interface {
	fileproto.Owner

	// Pin keeps an inode that is pinned already, until one more Unpin. Neither needs the lock.
	Pin()
	Unpin()
	// Relied notes a use of the inode's capabilities.
	Relied()
	// Watch has W given back once it is idle. It is for a W that no Commit will return.
	Watch()
	// Confirm drops the capabilities other than kept, with what they back.
	Confirm(kept inode.Rights)
	// Seen learns attributes from the master, and returns what programs may see of the inode.
	Seen(*inode.Attr) Entry
	// AttrTTL is how long the kernel may keep attributes that a capability backs.
	AttrTTL() time.Duration

	// Dir returns the names of the inode as a directory.
	Dir() *Dir
	// DropNames forgets the names, if the inode is a directory, and has the kernel forget them.
	DropNames()
	// Lend returns how long the kernel may keep this meaning of a name in the directory.
	Lend(name string, ino inode.Ino) time.Duration

	// File returns the write-back of the inode as a file, and attaches one if there is none.
	File() *writeback.File
	// Dirty reports whether the death of the process would lose a write.
	Dirty() bool
	// Unflushed reports whether the file was written since a program last closed it.
	Unflushed() bool
	// Fsync is fileproto.Inode.Fsync, after which the file is not Dirty.
	Fsync(context.Context) error
	// LostWrites fails if the file has lost writes or async operations. It precedes a rename that replaces another file by
	// this one, or else a link, which fails only for a file without a name. The lock is not held.
	LostWrites(ctx context.Context, link bool) error

	// Made follows the answer to the inode's creation.
	Made()
	// Moved follows the answer to a rename of the inode into dir. requota: other quotas may count there.
	Moved(dir inode.Ino, requota bool)
	// UnlinksOne precedes the removal of one of the file's several names.
	UnlinksOne()
	// Refused reports that the master has refused an async operation on the inode. Its cache is dropped already.
	Refused(wire.Message, error)
}

// Dir is the state of an inode that is a directory.
type Dir struct {
	dircache.Dir

	// Denied is set when W was asked for in vain. The Owner clears it when W comes.
	Denied bool

	lastLink string // the name that the last async link has made; it may mean another inode by now
}

// Entry is an inode as a program gets it, with the times for which the kernel may keep its name and attributes.
type Entry struct {
	Attr     inode.Attr
	EntryTTL time.Duration
	AttrTTL  time.Duration
}
