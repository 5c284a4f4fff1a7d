package meta

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Name is a name in a directory.
type Name struct {
	Dir  inode.Ino
	Name string
}

// State says how far a change has come.
type State uint8

// The states of a change, in their order.
const (
	Queued   State = iota // the master knows nothing of it
	InFlight              // it was sent, or its caller may send it
	Answered              // the master has logged or refused it; what follows from that is not done yet
	Over
)

// Op is a change of names or attributes, and what has to be known of it to keep the order that matters.
type Op struct {
	Req, Reply wire.Message
	Waits      bool        // its caller waits for the answer: nothing that it does has been shown to anybody
	Names      []Name      // that it makes, removes or moves
	Inodes     []inode.Ino // all that it speaks of, directories included
	Unknown    bool        // it may speak of others, too
	Made       inode.Ino   // that it makes, links or takes one of several names from, or whose attributes it changes
	Quiet      inode.Ino   // a directory in which nothing may be in flight, 0: none

	Slow  bool // the master may execute later ones before: it waits for other mounts, or keeps a name locked
	Free  bool // it never waits for other mounts, nor sets a directory's attributes: it may overtake what is held up
	Stamp bool // the master stamps it by its own clock, or it corrects such a time

	Discards bool // it may put a name into the trash, which records the path that the master sees then
	MovesDir bool // it may change the paths below a directory, and so follows all earlier ones that discard

	Publishes inode.Ino // that it gives a new name: by a rename or a link
	Unsynced  bool      // it is deferred until Queue.Synced
	Vacates   bool      // a rename of whose names no earlier change is open, so that the master locks them when it arrives

	deferred bool
	state    State
	place    uint64 // in the order in which changes were made
	intent   int    // in the intent log
}

// Base is the Op that a change embeds.
func (o *Op) Base() *Op { return o }

// State says how far the change has come.
func (o *Op) State() State { return o.state }

// unsettled says whether a change whose caller waits must not follow on the same inodes before this one is over.
func (o *Op) unsettled() bool { return o.Slow || o.Stamp }

func (o *Op) createsFile() bool {
	m, ok := o.Req.(*wire.Make)
	return ok && m.What == inode.File
}

// Change is what a Queue holds: a pointer to a struct that embeds Op.
type Change interface {
	comparable
	Base() *Op
}

// Queue has all changes that are not over, in the order in which they were made.
//
// The master executes one mount's changes as they come, but for those that must wait until another mount has given
// up what it holds on an inode (Slow). So a change stays here until no slow one in flight speaks of the same name, and
// one that needs a directory empty or at rest until nothing inside it is in flight.
//
// A change whose caller waits follows the earlier ones as soon as none about the same inodes is open that the
// master may execute later than it came, or whose times are yet to be corrected. It never holds up another one: the
// master may answer it only when other mounts have given something up, and they may wait for
// the changes behind it. So it leaves the queue with its turn.
type Queue[C Change] struct {
	Log *Intents // nil: every caller waits

	line      []C               // made already, to be sent
	turns     []C               // whose callers wait for their turn
	deferred  []C               // out of the line, and not sent: see deferred.go
	subjects  map[inode.Ino]int // of those, by Op.subject
	held      bool
	leaving   bool // the last one that Next has given may not be sent yet
	places    uint64
	open      []uint64          // the places of those that were made already, ascending
	names     map[Name]int      // of them not answered, by name
	slow      map[Name]int      // of them slow and in flight
	inside    map[inode.Ino]int // of them in flight, by directory
	unsettled map[inode.Ino]int // of them open and unsettled, by inode
	discards  []uint64          // the places of those that discard and are not answered, ascending

	// See vacated.go.
	vacated   map[Name]*Op
	following map[inode.Ino]bool
}

// NewQueue returns an empty queue.
func NewQueue[C Change]() *Queue[C] {
	return &Queue[C]{
		names: make(map[Name]int), slow: make(map[Name]int), subjects: make(map[inode.Ino]int),
		inside: make(map[inode.Ino]int), unsettled: make(map[inode.Ino]int),
		vacated: make(map[Name]*Op), following: make(map[inode.Ino]bool),
	}
}

// Most is the number of open changes above which callers wait.
const Most = 4096

// Ready says whether another change can be made before the master knows of it.
func (q *Queue[C]) Ready() bool { return q.Log.room() && q.HasRoom() }

// HasRoom is Ready for a change that can do without an intent log.
func (q *Queue[C]) HasRoom() bool { return len(q.open) < Most && !q.overtaken() }

// Latest is the place of the last change so far.
func (q *Queue[C]) Latest() uint64 { return q.places }

// Pending reports whether a change up to a place is not over, without those whose callers wait.
func (q *Queue[C]) Pending(upTo uint64) bool { return len(q.open) > 0 && q.open[0] <= upTo }

// Discarding reports whether a change up to a place may put a name into the trash, and has no answer yet.
func (q *Queue[C]) Discarding(upTo uint64) bool { return len(q.discards) > 0 && q.discards[0] <= upTo }

// Open is the number of changes that are not over, without those whose callers wait.
func (q *Queue[C]) Open() int { return len(q.open) }

// Queued is the number of changes that were made already and wait to be sent.
func (q *Queue[C]) Queued() int { return len(q.line) }

// Held says whether something waits that the answer to another change, or its end, may set free.
func (q *Queue[C]) Held() bool { return q.held || len(q.turns) > 0 }

// Concerns says whether the master may know an older meaning of a name.
func (q *Queue[C]) Concerns(n Name) bool { return q.names[n] > 0 }

// Add puts a change behind the others.
func (q *Queue[C]) Add(c C) {
	o := c.Base()
	q.places++
	o.place, o.state = q.places, Queued
	if o.Waits {
		q.turns = append(q.turns, c)
		return
	}
	o.intent = q.Log.Add(o.Req)
	q.line = append(q.line, c)
	q.open = append(q.open, o.place)
	if o.Discards {
		q.discards = append(q.discards, o.place)
	}
	for _, n := range o.Names {
		q.names[n]++
	}
	if o.unsettled() {
		for _, i := range o.Inodes {
			q.unsettled[i]++
		}
	}
}

// Next takes out a change that may be sent now. Before the next call it must have been sent.
func (q *Queue[C]) Next() (c C, ok bool) {
	if c, ok = q.nextDeferred(); ok {
		q.leaving = true
		return c, true
	}
	for {
		if c, ok = q.next(); !ok || c.Base().Waits {
			return c, ok
		}
		if !q.defers(c) {
			q.vacate(c.Base())
			return c, true
		}
	}
}

// next takes a change out of the line, or one whose turn has come.
func (q *Queue[C]) next() (c C, ok bool) {
	q.leaving = false
	q.held = len(q.line) > 0 && q.blocked(q.line[0].Base())
	for i, c := range q.turns {
		if q.turn(c.Base()) {
			q.turns = slices.Delete(q.turns, i, i+1)
			c.Base().state = InFlight
			return c, true
		}
	}
	i := 0
	if q.held {
		if i = q.passingRemoval(); i == 0 {
			i = q.overtaking()
		}
	}
	if i >= len(q.line) {
		return c, false
	}
	c = q.line[i]
	if i == 0 {
		clear(q.line[:1])
		q.line = q.line[1:]
	} else {
		q.line = slices.Delete(q.line, i, i+1)
	}
	if len(q.line) == 0 {
		q.line = nil
	}
	if q.leaving = true; q.followsRename(c.Base()) {
		q.follow(c.Base())
	}
	q.depart(c.Base())
	return c, true
}

// Turn says whether a change whose caller waits need not be queued at all.
func (q *Queue[C]) Turn(o *Op) bool {
	q.places++
	o.place = q.places
	return !q.leaving && q.turn(o)
}

// turn says whether a change whose caller waits may be sent.
func (q *Queue[C]) turn(o *Op) bool {
	if q.behindDiscard(o) {
		return false
	}
	if q.behindDeferred(o) {
		return false
	}
	if o.Unknown && len(q.unsettled) > 0 || slices.ContainsFunc(o.Inodes, func(i inode.Ino) bool { return q.unsettled[i] > 0 }) {
		return false
	}
	for _, c := range q.line {
		earlier := c.Base()
		if earlier.place > o.place {
			break
		}
		if earlier.Unsynced && o.keepsOrder() {
			return false
		}
		if !q.held || o.Unknown || slices.ContainsFunc(o.Inodes, func(i inode.Ino) bool { return slices.Contains(earlier.Inodes, i) }) {
			return false
		}
	}
	return true
}

// blocked says whether a change must wait for others in flight.
func (q *Queue[C]) blocked(o *Op) bool {
	return o.Quiet != 0 && q.inside[o.Quiet] > 0 || q.behindDiscard(o) || q.behindCreation(o) ||
		slices.ContainsFunc(o.Names, func(n Name) bool { return q.slow[n] > 0 }) && !q.followsRename(o)
}

func (q *Queue[C]) behindDiscard(o *Op) bool {
	return o.MovesDir && q.Discarding(o.place-1)
}

// passedMost is how many creations a removal may pass, and so how many removals may pass a creation.
const passedMost = 256

// passingRemoval finds the removal of a name that is created again next, if only creations of other files precede it in
// the line, or returns 0. A program that replaces one file after the other would else have one removal in flight at a
// time, since each creation waits for the removal of its name.
func (q *Queue[C]) passingRemoval() int {
	i := slices.IndexFunc(q.line[:min(len(q.line)-1, passedMost)], func(c C) bool { return !c.Base().createsFile() })
	if i <= 0 {
		return 0
	}
	o, next := q.line[i].Base(), q.line[i+1]
	sameName := func(c C) bool { return slices.Equal(c.Base().Names, o.Names) }
	m, removes := o.Req.(*wire.Remove)
	replaces := removes && !m.Dir && next.Base().createsFile() && sameName(next)
	if !replaces || q.blocked(o) || slices.ContainsFunc(q.line[:i], sameName) {
		return 0
	}
	for _, c := range q.line[:i] {
		c.Base().deferred = true
	}
	return i
}

// overtaking finds a free change that may be sent although the first one in line may not: another mount may wait
// for it.
func (q *Queue[C]) overtaking() int {
	made := map[inode.Ino]bool{} // by those that stay
	for i, c := range q.line {
		if o := c.Base(); !o.Free {
			made[o.Made] = made[o.Made] || len(o.Names) > 0
		} else if !made[o.Made] && !q.behindCreation(o) && !slices.ContainsFunc(o.Names, func(n Name) bool { return made[n.Dir] }) {
			return i
		} else {
			made[o.Made] = true // the removal of a name must not overtake the link that keeps its file alive
		}
	}
	return len(q.line)
}

func (q *Queue[C]) depart(o *Op) {
	o.state = InFlight
	for _, n := range o.Names {
		q.inside[n.Dir]++
		if o.Slow {
			q.slow[n]++
		}
	}
}

// Answer notes that the master has logged or refused a change. What comes of that may be another change, so that this
// one is open until End.
func (q *Queue[C]) Answer(o *Op) {
	o.state = Answered
	q.Log.Done(o.intent)
	q.endFollowing(o)
	q.discards = without(q.discards, o.place)
	for _, n := range o.Names {
		less(q.names, n)
		less(q.inside, n.Dir)
		if o.Slow {
			less(q.slow, n)
		}
	}
}

// End notes that a change is over.
func (q *Queue[C]) End(o *Op) {
	o.state = Over
	q.open = without(q.open, o.place)
	if o.unsettled() {
		for _, i := range o.Inodes {
			less(q.unsettled, i)
		}
	}
}

func without(places []uint64, place uint64) []uint64 {
	switch i, ok := slices.BinarySearch(places, place); {
	case !ok:
		return places
	case i == 0 && len(places) > 1: // nothing has to move
		return places[1:]
	default:
		return slices.Delete(places, i, i+1)
	}
}

func less[K comparable](m map[K]int, k K) {
	if m[k]--; m[k] == 0 {
		delete(m, k)
	}
}

// Drop takes out all changes that were made and not sent, which are to be answered with an error: their session has ended.
func (q *Queue[C]) Drop() []C {
	line := q.line
	q.line = nil
	for _, c := range line {
		q.depart(c.Base())
	}
	line, q.deferred = append(q.deferred, line...), nil
	clear(q.subjects)
	return line
}

// Withdraw takes out a change whose caller does not wait for its turn any more.
func (q *Queue[C]) Withdraw(c C) {
	q.turns = slices.DeleteFunc(q.turns, func(t C) bool { return t == c })
}
