// Package snapkeeper takes, lists, compares and removes read-only snapshots on the leading master, and runs their
// schedules. Package state has the snapshots themselves.
//
//	create.go     taking them, behind a barrier
//	orders.go     removals, holds and policies; rights.go says who may
//	owners.go     what the credentials of mirrors keep
//	review.go     what is due: snapshots, expiry and reaping
//	retention.go  which of them a schedule keeps
//	mirrors.go    making, claiming and describing mirrors
//	receipts.go   receiving into them, rollbacks and promotion
//	list.go, diff.go, delta.go, space.go
//
// The master's loop owns the Keeper: there is no lock. Its state is volatile; a new leader finds in the tree what is due.
package snapkeeper

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop.
type Host interface {
	pipeline.Host
	// TurnTime is how long the current turn of the loop has taken so far.
	TurnTime() time.Duration
	// InGrace reports whether a mount has not returned to this new leader yet.
	InGrace() bool
	// CanSnap returns why the cluster can take no snapshot now, if so.
	CanSnap() error
	// Current reports whether the changelog is known to lack no entries, such as holds.
	Current() bool
	// ExpiresFrom returns the end of the pause that follows a recovery, or 0.
	ExpiresFrom() int64
}

// Keeper keeps the snapshots of one state, for one term of leadership.
type Keeper struct {
	host     Host
	st       *state.State
	snaps    state.Snaps
	barriers *barrier.Set

	roots     map[inode.Ino]*root
	jobs      []job
	census    census
	reviewed  int64 // the second in which the last review began
	reviewing bool
	reaping   bool
	upgrading bool
	reapStep  uint32
	closed    bool
}

// root is a directory that has snapshots or a policy, or is about to.
type root struct {
	dir     inode.Ino
	wanted  []*creation // the first is being taken, if attempt is set
	attempt *attempt
	orders  []func() // the first is under way

	summary wire.SnapRoot // as of the last review or order
	space   *rootSpace    // nil: not counted yet
	failure string        // of the schedule, since its last success
	heldUp  string        // likewise

	progress wire.MirrorProgress // of a mirror
}

// New makes a Keeper.
func New(host Host, st *state.State, barriers *barrier.Set) *Keeper {
	return &Keeper{
		host: host, st: st, snaps: state.SnapsOf(st), barriers: barriers, roots: map[inode.Ino]*root{}, reapStep: minReap,
	}
}

// Close abandons all work when the master is deposed. Mounts ask the next leader.
func (k *Keeper) Close() { k.closed = true }

// Tick does what is due. The leader calls it ten times a second.
func (k *Keeper) Tick() {
	if !k.snaps.Used() && len(k.roots) == 0 {
		return
	}
	k.upgrade()
	k.reap()
	k.countSome()
	if second := k.host.Now().Unix(); second != k.reviewed && !k.reviewing {
		k.reviewed = second
		k.reviewAll()
	}
}

// upgrade logs state.UpgradeSnaps as soon as all masters know it.
func (k *Keeper) upgrade() {
	if !k.upgrading && !k.snaps.Upgraded() && k.host.MastersHave(wire.Release5) && k.host.CanSnap() == nil {
		k.upgrading = true
		k.host.Log(&state.UpgradeSnaps{}, func(state.Result, error) { k.upgrading = false })
	}
}

// root finds or makes the entry of a directory. A review drops those that are no longer needed.
func (k *Keeper) root(dir inode.Ino) *root {
	if k.roots[dir] == nil {
		k.roots[dir] = &root{dir: dir}
	}
	return k.roots[dir]
}

func (k *Keeper) record(kind wire.EventKind, dir inode.Ino, by, text string) {
	k.host.Record(wire.Event{Kind: kind, Subject: k.st.PathOf(dir), By: by, Text: text})
}

// A step of a job ends after so much time, or so many pieces of work.
const (
	stepTime   = 2 * time.Millisecond
	stepPieces = 4096
)

// job does a step of long work, and asks more after each piece. The jobs take turns, one in each turn of the loop.
type job func(more func() bool) (done bool)

func (k *Keeper) budget() (more func() bool) {
	end, left := k.host.TurnTime()+stepTime, stepPieces
	return func() bool {
		left--
		return left > 0 && k.host.TurnTime() < end
	}
}

func (k *Keeper) run(j job) {
	if k.jobs = append(k.jobs, j); len(k.jobs) == 1 {
		k.host.Post(k.step)
	}
}

func (k *Keeper) step() {
	if k.closed {
		return
	}
	if j := k.jobs[0]; !j(k.budget()) {
		k.jobs = append(k.jobs, j)
	}
	k.jobs[0] = nil
	if k.jobs = k.jobs[1:]; len(k.jobs) > 0 {
		k.host.Post(k.step)
	}
}
