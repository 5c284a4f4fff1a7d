package contention

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/timeslice"
)

// A change in a Shared directory costs its mount four round trips and a sync of the changelog; under W it costs at most
// a lookup. So a few busy sessions get time slices, and their lookups wait for them.
//
// One measurement, the time of a change while the directory is Shared, scales the slices. It also shows when they fall
// behind, as they do if the programs pause between their calls.

const (
	busyAfter   = 4   // changes, from which on a session waits for slices
	membersMost = 32  // sessions; more of them share enough syncs side by side
	paceLeast   = 32  // changes that measure the pace
	roundMost   = 2e9 // in which all sessions have their slices
	preference  = 50  // the faster mode lasts so many times what it has cost to try the slower one
	gatherTime  = 5e6 // for which a mount holds async changes back
)

// rotation counts the changes in the current mode of a directory, and has the queue of a Rotating one.
type rotation struct {
	since   int64          // when the count began; it may lie ahead
	changes map[uint64]int // by session
	total   int64

	pace  int64 // from one change to the next while it was Shared; 0: that is being measured
	saved int64 // by the slices, compared with that pace
	ends  int64 // when the pace is measured again

	owner   uint64 // 0: none
	passed  int64  // when it became that
	slice   timeslice.Slice
	cut     int64 // from the length of a slice, so that a round fits into roundMost
	used    bool  // the owner has changed a name
	waiting []uint64
}

// share ends the slices, and measures the pace from some time on.
func (r *rotation) share(from int64) {
	clear(r.changes)
	*r = rotation{since: from, changes: r.changes}
}

// changed counts a session's change. paused: the one before was long ago.
func (r *rotation) changed(session uint64, now int64, paused bool) {
	if now < r.since {
		return
	}
	r.changes[session]++
	r.total++
	switch {
	case len(r.changes) > membersMost, paused && r.owner == 0:
		r.share(now)
	case r.owner != 0:
		r.saved += r.pace
		if session == r.owner {
			r.used = true
			r.slice.Use(now)
		}
	case r.pace == 0 && r.total >= max(paceLeast, busyAfter*int64(len(r.changes))):
		r.pace, r.ends = (now-r.since)/r.total, now+preference*(now-r.since)
	}
}

// handOver is what one session's change takes while the directory is Shared. A hand-over has the same steps.
func (r *rotation) handOver() int64 { return r.pace * int64(len(r.changes)) }

func (r *rotation) beginSlice(now int64) {
	r.slice = timeslice.Begin(now, r.handOver(), r.handOver()+gatherTime).Extended(-r.cut)
}

// fitRound scales the next slice by how long the last one has taken with its hand-over. That can take far longer than the
// slice, since it waits for the async operations, and each of those may revoke capabilities from all other sessions.
func (r *rotation) fitRound(took int64) {
	full := timeslice.Length(r.handOver())
	fitting := (full - r.cut) * (roundMost / int64(len(r.changes))) / max(took, 1)
	r.cut = max(0, full-max(fitting, timeslice.Length(0)))
}

// pass gives the next slice to the session that has waited longest, or makes the directory Shared.
func (r *rotation) pass(now int64) {
	r.saved -= r.slice.End() - r.passed
	unused, behind := r.owner != 0 && !r.used, -r.saved > timeslice.Length(r.handOver())/2
	if unused || behind || now >= r.ends || len(r.changes) == 1 {
		r.share(now + preference*max(-r.saved, 0))
		return
	}
	if r.owner != 0 {
		r.fitRound(now - r.passed)
	}
	r.owner, r.waiting, r.passed, r.used = r.waiting[0], r.waiting[1:], now, false
	r.beginSlice(now)
}

// queue reports whether a session has to wait for a slice, and keeps its place if so.
func (r *rotation) queue(session uint64) bool {
	waits := r.pace != 0 && r.changes[session] >= busyAfter && session != r.owner
	if waits && !slices.Contains(r.waiting, session) {
		r.waiting = append(r.waiting, session)
	}
	return waits
}

// Delays is what the owner of a slice may be waiting for.
type Delays struct {
	HandOver  bool // another session is returning W. The slice begins when it has
	Changelog bool // a change is being logged, so the owner does not count as idle
}

// Await queues a busy session that wants to look at a directory, and passes on a slice that is over. It returns how
// long the session waits before it asks again; 0: not at all.
func (t *Table) Await(dir inode.Ino, session uint64, delays Delays, now int64) int64 {
	record := t.dirs[dir]
	r := record.rotation
	if r == nil || record.Mode(now) == Exclusive {
		return 0
	}
	if delays.HandOver && r.owner != 0 && !r.used {
		r.beginSlice(now)
	} else if delays.Changelog {
		r.slice.Use(now)
	}
	if r.queue(session); len(r.waiting) > 0 && now >= r.slice.End() {
		r.pass(now)
	}
	if !r.queue(session) {
		return 0
	}
	return r.slice.End() - now
}
