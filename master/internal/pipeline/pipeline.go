// Package pipeline is how the parts of the master (quotas, snapshots, the trash, chunks) see its loop: Host is what
// they may ask of it, and Change is what they submit. The package has no state. The loop implements Host and Pending,
// and package pipelinetest does so for tests.
//
// All methods and callbacks run on the loop's goroutine, so a part needs no lock.
package pipeline

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ErrDeposed ends work that a master began as the leader and cannot finish.
var ErrDeposed = status.Errorf(status.NotLeader, "this master does not lead; ask the others")

// Host is the loop. A part that needs more of it declares an interface that embeds Host.
type Host interface {
	// Now is when the current turn of the loop began.
	Now() time.Time
	// TrustedTime is Now in nanoseconds since 1970, without the steps ahead of the clock that are not confirmed. What
	// ends at a date, or by the age of a file, goes by it. It can go back.
	TrustedTime() int64
	// DeadlineTime is the time for the deadlines that state.StepClock moves.
	DeadlineTime() int64
	// Later runs f in this turn, after the current step. If the master is deposed first, f never runs.
	Later(f func())
	// Post runs f in a later turn, so that other requests are served in between, even if the master has been deposed
	// by then. It returns false if the master is stopping and f will never run.
	Post(f func()) bool
	// After is Post with a delay.
	After(d time.Duration, f func())
	// Waits is the table in which requests wait.
	Waits() *wait.Table

	// Log appends an operation to the changelog at once. It must touch nothing that a mount may hold a capability on.
	// done, which may be nil, gets the result, or the reason why the entry was not committed.
	Log(op state.Op, done func(state.Result, error))
	// Submit starts a change, in the name of no session.
	Submit(c *Change)
	// Revoke revokes the capabilities in drop on ino from all sessions. w, which may be nil, waits for their answers.
	Revoke(w *wait.Group, ino inode.Ino, drop inode.Rights)

	// MastersHave reports whether every master that may come to lead has the features.
	MastersHave(f wire.Features) bool
	// CheckMemory returns status.NoSpace if the masters' memory is full, or has no room for so many more files or chunks.
	CheckMemory(inodes uint64) error
	// Record adds an event to the log of events, which sets its number and time. Only the leader records.
	Record(e wire.Event)
}

// Name is a name in a directory.
type Name struct {
	Dir  inode.Ino
	Name string
}

// Change describes an operation that mounts must learn of before it is logged. The loop locks Names, revokes the
// capabilities on them and on the inodes of Touch, calls Op, logs the operation, and ends with either Done or Fail.
type Change struct {
	Names []Name
	// Touch lists the inodes whose attributes or data will change. It is called before each attempt, and may be nil.
	Touch func() []inode.Ino
	// KeepsBytes reports whether the bytes of one of them stay as they are. If it is nil, those of all may change.
	KeepsBytes func(inode.Ino) bool
	// Op makes the operation; if that is nil, Done gets an empty result. Op returns wait.ErrWaiting if it has arranged
	// for Retry or Abort to be called.
	Op func(Pending) (state.Op, error)
	// Done gets the result, whatever its code, right after the entry was applied.
	Done func(state.Result)
	// Fail gets the error of Op, or the reason why the entry was not committed.
	Fail func(error)
}

// Pending is a change that has not ended, as its Op sees it. Values are equal if they are the same change.
type Pending interface {
	// Retry makes another attempt: it revokes what has been granted meanwhile, and calls Op again.
	Retry()
	// Abort ends a waiting change with an error.
	Abort(err error)
	// Defer runs release when this attempt is over: before Op is called again, or before Done or Fail.
	Defer(release func())
	// Deadline returns the time that its first call for this change was given.
	Deadline(first time.Time) time.Time
	// Remember makes the operation that Op is about to return a checkpoint of a request.
	Remember(r Request)
	// Active reports whether the change has not ended yet.
	Active() bool
}

// Err is the error of a logged operation: err, or else the code of its result.
func Err(res *state.Result, err error) error {
	if err == nil && res.Code != status.OK {
		return res.Code
	}
	return err
}
