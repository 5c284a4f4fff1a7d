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
	Life     context.Context // over when the mount has ended
	Log      *slog.Logger
	Patience int64 // ns for which an fsync goes on after its routine passes
	Disabled optim.Set
}

func (m *Mount) ended() bool { return m.Life.Err() != nil }

// Host is the process of a mount. The methods that wait are called without a lock.
type Host interface {
	// Call sends a request to the master and waits for the reply, across reconnections. install may be nil. It runs
	// before any later message of the master is looked at, also if the caller has given up.
	Call(ctx context.Context, req, reply wire.Message, install func(Call, error)) error
	// Mark is greater than the number of every call so far.
	Mark() uint64
	// Alive reports whether the session's lease lasts.
	Alive() bool
	// Renew pings the master, and renews the lease with the answer.
	Renew(ctx context.Context) error
	// SendAsync has the queued async metadata operations sent now.
	SendAsync()
	// AwaitsAsync precedes a wait for them on behalf of ctx.
	AwaitsAsync(ctx context.Context)

	// Go runs do concurrently; false: the mount has ended.
	Go(do func()) bool
	// Sleep is for the pause after an error.
	Sleep(ctx context.Context, d time.Duration)
	// Now is monotonic, and Wall is what files are stamped with; both in nanoseconds.
	Now() int64
	Wall() int64

	// Sync has the replicas of files make durable what they have accepted. It tries once.
	Sync(files []*Inode)
	// Survey finds out for writeback.File.Surveyed how much of the chunks of claimed files is filled.
	Survey(files []*Inode, how writeback.How)
	// Invalidate has the kernel drop what revocations make stale, and waits for that.
	Invalidate(items []*Revocation)
	// InvalidateChunk has the kernel drop the pages of one chunk of a file, and waits for that.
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
	// Start starts an effect other than Wake and Bury.
	Start(*writeback.Effect)
	// Work carries out the steps of a chunk for a caller that waits for them; see Inode.Step.
	Work(context.Context, *writeback.Chunk)
	// Notes is how many replicas must keep a wire.Note of the file; 0: the cluster keeps none.
	Notes() int
	// Attempt is wire.Acquire.Attempt for W. again: W is asked for on behalf of stranded data.
	Attempt(again bool) uint64
	// Owes reports whether a quota was charged for bytes that the master does not know.
	Owes() bool
	// Composing precedes the composition of a Commit, Composed may add to it, and Committed follows its success.
	Composing()
	Composed(wire.CommitFile) wire.CommitFile
	Committed()
}

// Cache is the part of an Owner that keeps what the capabilities back, beside the attributes.
type Cache interface {
	// Granted follows a grant: taken is what the reply has lent, and gained is what was not held before.
	Granted(taken, gained inode.Rights)
	// Learned follows attributes from the master. changed: mode or flags are not what they were.
	Learned(changed bool)
	// Recounted follows a Commit that has changed the number of blocks.
	Recounted()
	// Revoking follows the begin of a revocation.
	Revoking(*Revocation)
	// Forget drops what only R made good, but for bytes that have arrived.
	Forget()
	// Outdated drops those. Of a closed file the kernel must drop its pages before a program can reach them again.
	Outdated()
	// Burying precedes the end of an inode, while its dirty data is still there. Buried follows it.
	Burying()
	Buried()
	// Cutting precedes the request for a smaller or greater size.
	Cutting(size uint64)
	// Resizing precedes the change of the size after the master has made it, and WasSet follows any answered SetAttr.
	Resizing(size uint64)
	WasSet(*wire.SetAttr)
	// CutFailed reports a truncation with an unknown outcome. dropped: dirty data behind the new size is gone.
	CutFailed(err error, dropped bool)
	// ReportOpen reports whether the answer to a revocation must say that the inode is open here.
	ReportOpen() bool
}

// Presence is what the mount does with an inode outside this package.
type Presence struct {
	Making  bool // the master does not know it yet
	Async   bool // async metadata operations that name it have no answer
	Setting bool // some of them change its attributes
	Dir     bool
	Closed  bool // no program has it open, or the mount is ending
	Open    bool // a program has it open
	Paced   bool // a write to it waits for room in the write buffer
}

// Event is a step that an Owner may want to count or check.
type Event uint8

// The events.
const (
	Regaining     Event = iota // the mount asks for a lost W
	Deciding                   // it has the answers, and decides about the stranded data
	Regained                   // that is written after all
	CommitRefused              // with the error
)
