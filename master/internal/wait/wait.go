// Package wait is the one place where requests of the master wait. A request that cannot go on names a Condition and
// what resumes it; the owner of that condition calls Wake. The master's loop owns the Table: there is no lock.
//
// A resumed request begins its step anew and checks the condition again, so a wake-up too many does no harm.
package wait

import (
	"slices"

	"github.com/varvefs/varve/status"
)

// ErrWaiting is what a step returns that has entered itself in the Table, or in a Group. It is never sent.
var ErrWaiting = status.Errorf(status.Again, "waiting")

// Event is a kind of condition.
type Event uint8

// The events, each with what wakes it.
const (
	Ready         Event = iota // the leader has applied the changelog and serves
	Leader                     // the same, for callers that only ask who leads
	GraceOver                  // all mounts have returned to a new leader, have expired, or hold what their summaries say
	MountBack                  // a mount has returned to a new leader, or has expired
	NoneMissing                // all have
	NameUnlocked               // a change has released a name; the key is the number of the lock
	InodeUnmarked              // a change of an inode has ended; the key is the inode
	SnapshotTaken              // a snapshot has lifted its barrier
	QuotaReturned              // a mount has returned reserved quota
	TrashIdle                  // no directory is being restored, and the trash is not being upgraded
	ServerBack                 // a chunkserver or a disk has reported its chunks
	ReportsLoaded              // a new leader has loaded what chunkservers reported to it as a standby
	RuleApplied                // new rules of credentials have been applied
	MoveApplied                // a rename between two directories has been applied
	BarrierLifted              // a change that takes something from confined sessions has ended, or tries again
	SliceOver                  // the time slice of a mount in a directory may be over; the key is the directory
	Never                      // nothing: only its deadline resumes what waits
)

// Condition is an event, and which inode, chunk or lock it is about, where there are several.
type Condition struct {
	Event Event
	Key   uint64
}

// For is the condition of an event that has no key.
func For(e Event) Condition { return Condition{Event: e} }

// Table has all that waits. Times are nanoseconds of the master's monotonic clock.
type Table struct {
	later   func(func())
	waiting map[Condition][]*entry
	timed   []*entry // those with a deadline, in the order of their arrival; some may be over
}

type entry struct {
	on       Condition
	resume   func() // nil: over
	deadline int64
}

// New makes a table. later must run its argument after the current step, in the order of the calls.
func New(later func(func())) *Table {
	return &Table{later: later, waiting: map[Condition][]*entry{}}
}

// Until calls resume once, after the next Wake of c.
func (t *Table) Until(c Condition, resume func()) {
	t.waiting[c] = append(t.waiting[c], &entry{on: c, resume: resume})
}

// UntilDeadline is Until, but also resumes when Expire is called with a time after deadline.
func (t *Table) UntilDeadline(c Condition, deadline int64, resume func()) {
	e := &entry{on: c, resume: resume, deadline: deadline}
	t.waiting[c] = append(t.waiting[c], e)
	t.timed = append(t.timed, e)
}

// Wake resumes all that waits for c, in the order of arrival.
func (t *Table) Wake(c Condition) {
	list, ok := t.waiting[c]
	if !ok {
		return
	}
	delete(t.waiting, c)
	for _, e := range list {
		t.end(e)
	}
}

// Expire resumes all whose deadline lies before now.
func (t *Table) Expire(now int64) {
	var expired []Condition
	t.timed = slices.DeleteFunc(t.timed, func(e *entry) bool {
		if e.resume != nil && e.deadline < now {
			t.end(e)
			expired = append(expired, e.on)
		}
		return e.resume == nil
	})
	for _, c := range slices.Compact(expired) {
		t.waiting[c] = slices.DeleteFunc(t.waiting[c], func(e *entry) bool { return e.resume == nil })
		if len(t.waiting[c]) == 0 {
			delete(t.waiting, c)
		}
	}
}

func (t *Table) end(e *entry) {
	t.later(e.resume)
	e.resume = nil
}

// Count returns how many wait for c.
func (t *Table) Count(c Condition) int { return len(t.waiting[c]) }

// Group waits for a number of answers, such as those to revocations, whose owners keep a function for each.
type Group struct {
	table   *Table
	resume  func()
	pending int
}

// Group makes a group that calls resume when the last of its answers has come.
func (t *Table) Group(resume func()) *Group { return &Group{table: t, resume: resume} }

// Add makes g wait for one more answer, and returns the function to call when it has come. A nil Group returns nil.
func (g *Group) Add() (done func()) {
	if g == nil {
		return nil
	}
	g.pending++
	return func() {
		if g.pending--; g.pending == 0 {
			g.table.later(g.resume)
		}
	}
}

// Waiting reports whether answers are outstanding.
func (g *Group) Waiting() bool { return g.pending > 0 }
