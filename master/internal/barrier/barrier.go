// Package barrier brings the writers below some directories to rest, so that a clone or a snapshot has them as they are
// at one instant. It revokes W there in rounds:
//
//  1. Without a barrier: a mount may acquire W again at once. Most dirty data leaves the mounts in this round.
//  2. Behind the barrier, until a round finds no writer: no mount is granted W there, or brings it in by a rename or
//     link. So that a mount that hangs does not stop the others, the barrier is lifted after twice the time that the
//     rounds before it took, or after Stretch if that is longer. It is raised again when the round is over. As that time
//     doubles, it soon suffices, however fast the writers refill their buffers.
//
// A program that writes meanwhile waits, as it does when another mount reads its file. Whatever it did before anything
// that the tree has at that instant is in there, too.
//
// The master's loop owns the Set for one term of leadership: there is no lock.
package barrier

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The times of a barrier.
const (
	Stretch = time.Second           // for which a barrier stays up at least
	Pause   = 50 * time.Millisecond // of Again
	Poll    = time.Second           // between two looks for a silent writer
	Limit   = 2 * time.Minute       // after which it fails
)

// errUnrest names no mount, since a tenant may read it.
var errUnrest = status.Errorf(status.Busy, "what is written there does not come to rest; see 'varve status', and try again")

// Host is the master's loop.
type Host interface {
	pipeline.Host
	// RevokeWrites looks at a slice of the inodes with W, from a cursor that begins at 0, and revokes it on those that
	// match. w waits for the answers. next is 0 after the last slice. spare: a mount that is or falls silent keeps W.
	RevokeWrites(w *wait.Group, cursor uint64, spare bool, match func(inode.Ino) bool) (next uint64, revoked bool)
	// SilentWriter returns an expired session that has W and a lease on a file that matches, or 0.
	SilentWriter(match func(inode.Ino) bool) (session uint64)
	// Owing returns a session that has yet to answer a revocation on an inode, or 0.
	Owing(ino inode.Ino) (session uint64)
	// MountName names the mount of a session for people.
	MountName(session uint64) string
}

// Set has the barriers of one state. They do not wait for each other.
type Set struct {
	host   Host
	st     *state.State
	raised []*Barrier
	moves  map[pipeline.Pending]move // on their way through the changelog
	closed bool
}

// move is a rename between two directories, or a link from 0.
type move struct{ from, to inode.Ino }

// NewSet makes an empty Set.
func NewSet(host Host, st *state.State) *Set {
	return &Set{host: host, st: st, moves: map[pipeline.Pending]move{}}
}

// Close abandons all barriers when the master is deposed.
func (s *Set) Close() { s.closed = true }

// Behind reports whether no mount may be granted W on ino. A request for it waits for wait.SnapshotTaken.
func (s *Set) Behind(ino inode.Ino) bool {
	return slices.ContainsFunc(s.raised, func(b *Barrier) bool { return b.covers(ino) })
}

// MadeBehind is Behind for a new inode. An async create is exempt, since its mount has written already; it costs
// another round.
func (s *Set) MadeBehind(req *wire.Make) bool {
	if req.Time == 0 {
		return s.Behind(req.Parent)
	}
	s.disturb(move{0, req.Parent})
	return false
}

// AdmitMove comes before a rename is logged, or a link, which is from 0. It returns wait.ErrWaiting while that could
// bring a file with W behind a barrier. An async one is exempt, as in MadeBehind.
func (s *Set) AdmitMove(c pipeline.Pending, from, to inode.Ino, async bool) error {
	m := move{from, to}
	if !async && slices.ContainsFunc(s.raised, m.crosses) {
		s.host.Waits().Until(wait.For(wait.SnapshotTaken), c.Retry)
		return wait.ErrWaiting
	}
	s.moves[c] = m
	c.Defer(func() {
		delete(s.moves, c)
		s.disturb(m)
	})
	return nil
}

// crosses holds in both directions, since a rename may be an exchange.
func (m move) crosses(b *Barrier) bool { return b.covers(m.from) != b.covers(m.to) }

// disturb notes that W may have come behind barriers where their rounds have looked already.
func (s *Set) disturb(m move) {
	for _, b := range s.raised {
		b.dirty = b.dirty || m.crosses(b)
	}
}

// Barrier is one attempt to find some trees at rest.
type Barrier struct {
	// Spare, if it is set, is asked in each round whether to wait for silent mounts that were writing. Otherwise they
	// lose W, and with it what they cannot write again.
	Spare func() bool

	set     *Set
	tops    []inode.Ino // ascending
	atRest  func()
	raises  int         // counts them, for the timer that lifts the last
	since   time.Time   // of the last raise, or of the first round
	dirty   bool        // this round has found a writer, or may have missed one
	resting bool        // atRest has been called
	asked   []inode.Ino // that mounts may still have to give back
	holder  uint64      // the last session that was seen to hold it up
	late    bool        // Limit has passed
	ended   bool
	fail    func(error)
}

// New makes a barrier for the trees below tops. After Start it calls atRest, and stays up until End or Again. If it
// takes too long it ends, and calls fail. A new leader must wait for its mounts first, as it does not know who has W.
func (s *Set) New(tops []inode.Ino, atRest func(), fail func(error)) *Barrier {
	b := &Barrier{set: s, tops: slices.Sorted(slices.Values(tops)), asked: slices.Clone(tops), atRest: atRest, fail: fail}
	s.host.After(Limit, func() {
		if b.late = true; !b.resting {
			b.giveUp()
		}
	})
	return b
}

func (b *Barrier) over() bool { return b.ended || b.set.closed }

func (b *Barrier) giveUp() {
	if !b.over() {
		b.fail(errUnrest) // may ask for the Holder
		b.End()
	}
}

// End lifts the barrier for good. b may be nil.
func (b *Barrier) End() {
	if b != nil {
		b.ended, b.asked, b.atRest, b.fail = true, nil, nil, nil // its timer outlives it
		b.lift()
	}
}

// Holder names the mount that the barrier waits for.
func (b *Barrier) Holder() string {
	for ; len(b.asked) > 0; b.asked = b.asked[1:] {
		if session := b.set.host.Owing(b.asked[0]); session != 0 {
			b.holder = session
			break
		}
	}
	return cmp.Or(b.set.host.MountName(b.holder), "a mount that is gone, or a chunkserver")
}

// covers reports whether an inode is below the tops by any of its names.
func (b *Barrier) covers(ino inode.Ino) bool {
	st := b.set.st
	if len(b.tops) == 1 {
		return st.Within(ino, b.tops[0])
	}
	_, found := slices.BinarySearch(b.tops, ino)
	st.Names(ino, func(dir inode.Ino, _ string) {
		for last := inode.Ino(0); !found && dir != last; dir, last = st.ParentOf(dir), dir {
			_, found = slices.BinarySearch(b.tops, dir)
		}
	})
	return found
}

func (b *Barrier) raise() {
	b.set.raised = append(b.set.raised, b)
	b.raises++
	this, now := b.raises, b.set.host.Now()
	stretch := max(Stretch, 2*now.Sub(b.since))
	b.since = now
	b.set.host.After(stretch, func() {
		if b.raises == this && !b.resting && !b.over() { // at rest, a writer would wait for the changelog anyway
			b.lift()
		}
	})
}

func (b *Barrier) lift() {
	if i := slices.Index(b.set.raised, b); i >= 0 {
		b.set.raised = slices.Delete(b.set.raised, i, i+1)
		b.set.host.Waits().Wake(wait.For(wait.SnapshotTaken))
	}
}

func (b *Barrier) spares() bool { return b.Spare != nil && b.Spare() }

// Start begins the first round.
func (b *Barrier) Start() {
	b.since = b.set.host.Now()
	b.round()
}

// round revokes W once. While it would have to wait for a silent mount, it leaves the others alone.
func (b *Barrier) round() {
	if b.over() {
		return
	}
	if b.spares() {
		if silent := b.set.host.SilentWriter(b.covers); silent != 0 {
			b.holder, b.asked = silent, nil
			b.lift()
			b.set.host.After(Poll, b.Start)
			return
		}
	}
	b.dirty, b.asked = false, nil
	w := b.set.host.Waits().Group(b.flushed)
	b.scan(w, 0, w.Add())
}

// scan does the part of a round that fits into one turn of the loop. It calls done after the last part.
func (b *Barrier) scan(w *wait.Group, cursor uint64, done func()) {
	if b.over() {
		return
	}
	next, revoked := b.set.host.RevokeWrites(w, cursor, b.spares(), func(ino inode.Ino) bool {
		covered := b.covers(ino)
		if covered {
			b.asked = append(b.asked, ino)
		}
		return covered
	})
	if b.dirty = b.dirty || revoked; next != 0 {
		b.set.host.Post(func() { b.scan(w, next, done) })
		return
	}
	for c, m := range b.set.moves {
		if m.crosses(b) {
			c.Defer(w.Add())
		}
	}
	done()
}

// flushed continues when all writers of a round have answered.
func (b *Barrier) flushed() {
	switch {
	case b.over():
	case !slices.Contains(b.set.raised, b):
		b.raise()
		b.round()
	case b.dirty:
		b.round()
	default:
		b.resting = true
		b.atRest()
	}
}

// Again lifts the barrier, and begins anew for some of its trees when their leases may have ended: those of mounts that
// are gone, and those of files that were on their way to the changelog.
func (b *Barrier) Again(tops ...inode.Ino) {
	b.lift()
	b.tops, b.resting = slices.Sorted(slices.Values(tops)), false
	b.set.st.Leases(func(c state.ChunkInfo) bool {
		if b.covers(c.Ino) {
			b.holder = c.Lease
		}
		return true
	})
	if b.late {
		b.giveUp()
		return
	}
	b.set.host.After(Pause, b.Start)
}
