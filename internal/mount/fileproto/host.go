package fileproto

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/revoke"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/wire"
)

// Mount is what the inodes of one mount have in common.
type Mount struct {
	Host     Host
	Life     context.Context // canceled when the mount has ended
	Log      *slog.Logger
	Patience int64 // ns for which an fsync keeps retrying after routinePasses passes
	Disabled optim.Set

	mu      sync.Mutex
	session uint64
	former  []endedSession // oldest first
}

// endedSession is a session that the master has ended, and when the next one began.
type endedSession struct {
	id uint64
	at int64 // by Host.Now
}

// SessionOpened notes the session that the master has opened or resumed for the mount.
func (m *Mount) SessionOpened(id uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.session != 0 && m.session != id {
		m.former = append(m.former, endedSession{m.session, m.Host.Now()})
	}
	m.session = id
}

// endedSince returns the session that the mount had at a time, or 0 if it still has that one.
func (m *Mount) endedSince(at int64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.former {
		if at <= s.at {
			return s.id
		}
	}
	return 0
}

func (m *Mount) ended() bool { return m.Life.Err() != nil }

// Host is what the protocol needs from the mount's process. Methods that wait are called without a lock.
type Host interface {
	// Call sends a request to the master and waits for the reply, across reconnections. install, unless nil, runs
	// before any later message of the master is handled, even if the caller has given up.
	Call(ctx context.Context, req, reply wire.Message, install func(Call, error)) error
	// Mark returns a number above that of every call made so far.
	Mark() uint64
	// Alive reports whether the session lease is still valid.
	Alive() bool
	// Renew pings the master, and renews the lease with the answer.
	Renew(ctx context.Context) error
	// SendAsync starts sending the queued async operations at once.
	SendAsync()
	// AwaitsAsync is called before the caller with ctx waits for async operations.
	AwaitsAsync(ctx context.Context)

	// Go runs do concurrently; false: the mount has ended.
	Go(do func()) bool
	// Sleep waits for d, or until ctx is done.
	Sleep(ctx context.Context, d time.Duration)
	// Now is monotonic, and Wall is what files are stamped with; both in nanoseconds.
	Now() int64
	Wall() int64

	// Sync asks the replicas of files to make the accepted writes durable. It tries once.
	Sync(files []*Inode)
	// Survey finds out how much of the chunks of claimed files holds data, for writeback.File.Surveyed.
	Survey(files []*Inode, how writeback.How)
	// Invalidate makes the kernel drop what the revocations make stale, and waits until it has.
	Invalidate(items []*Revocation)
	// InvalidateChunk makes the kernel drop the pages of one chunk of a file, and waits until it has.
	InvalidateChunk(f *Inode, index uint32)
}

// Call is a request whose reply is being installed.
type Call interface {
	Num() uint64
	// Abandoned reports whether the caller has given up.
	Abandoned() bool
}

// Revocation is one item of a wire.Recall.
type Revocation = revoke.Item[*Inode]

// Owner is the mount's object for an inode. All methods but Lock are called with the lock held.
type Owner interface {
	Monitor
	Writer
	Cache
	Presence() Presence
	Observe(Event, error)
}

// Monitor is the lock of an inode with its condition variable.
type Monitor interface {
	// Unlock calls Inode.Dispatch first.
	sync.Locker
	// Wait releases the lock until Wake is called, done is closed or limit has passed. done may be nil, and limit 0.
	Wait(done <-chan struct{}, limit time.Duration)
	Wake()
}

// Writer is the part of an Owner that talks to chunkservers, and accounts for what is written.
type Writer interface {
	// Start starts an effect other than Wake and writeback.Bury.
	Start(*writeback.Effect)
	// Work carries out the write-back steps of a chunk on the caller's goroutine; see Inode.Step.
	Work(context.Context, *writeback.Chunk)
	// Notes is how many replicas must keep a wire.Note of the file; 0: the cluster keeps none.
	Notes() int
	// Attempt returns wire.Acquire.Attempt for a request for W. again: W was lost with dirty data.
	Attempt(again bool) uint64
	// Owes reports whether a quota was charged for bytes that are not yet committed at the master.
	Owes() bool
	// Composing is called before the file's entry of a wire.Commit is built, Composed may add to the entry, and
	// Committed is called after the commit has succeeded.
	Composing()
	Composed(wire.CommitFile) wire.CommitFile
	Committed()
}

// Cache is the part of an Owner that keeps what is cached under the capabilities, other than the attributes.
type Cache interface {
	// Granted is called after a grant. taken is the capabilities accepted from the reply; gained, the new ones among
	// them.
	Granted(taken, gained inode.Rights)
	// Learned is called after attributes from the master were stored. changed: mode or flags have changed.
	Learned(changed bool)
	// Recounted is called after a Commit that has changed the number of blocks.
	Recounted()
	// Revoking is called when a revocation has begun.
	Revoking(*Revocation)
	// Forget drops what was valid only under R, except for file data that has already been fetched.
	Forget()
	// Outdated drops the cached file data. If the file is closed, the kernel must drop its pages before a program can
	// reach them again.
	Outdated()
	// BeforeFree is called before the inode is marked as gone, while it still has its dirty data. AfterFree is called after.
	BeforeFree()
	AfterFree()
	// Cutting is called before the master is asked to truncate or extend the file.
	Cutting(size uint64)
	// Resizing is called after the master has changed the size, before the local size changes. WasSet is called after
	// any successful SetAttr.
	Resizing(size uint64)
	WasSet(*wire.SetAttr)
	// CutFailed reports a truncation with an unknown outcome. dropped: dirty data behind the new size is gone.
	CutFailed(err error, dropped bool)
}

// Presence is the state of an inode that the mount keeps outside this package.
type Presence struct {
	Dir    bool
	Closed bool // no program has it open, or the mount is ending
	Paced  bool // a write to it waits for room in the write buffer
}

// Event is a step that an Owner may want to count or check.
type Event uint8

// The events.
const (
	Regaining     Event = iota // the mount asks for a lost W
	Deciding                   // the master has answered, and the mount decides about the dirty data of the lost W
	Regained                   // the dirty data of a lost W is written after all
	CommitRefused              // the master has refused a commit; Observe gets the error
)
