package grants

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/optim"
	"github.com/varvefs/varve/master/caps"
)

// A change in a crowded directory costs its mount four round trips and a sync of the changelog; under W it costs at most
// a lookup. So a few mounts that keep changing one directory take turns: one is treated as if it were alone there, and
// the lookups of the others wait. A turn is no capability. It only delays requests, and only by the master's clock.
//
// Mounts that work side by side may well be faster, if they are many or their programs pause. So turns last only while
// they raise the rate of changes.

const (
	millisecond int64 = 1e6

	sampleTime = 100 * millisecond // for which the rate without turns is measured
	reviewTime = 400 * millisecond // and that with them
	turnsGain  = 1.2               // by which they must be faster

	takerLeast = 4 // changes of a session in either time, for which it takes turns
	takersMost = 8
	maxTurned  = 256 // directories whose changes are counted

	roundTime   = 120 * millisecond // the turns for which a request waits, without their hand-overs
	turnMost    = 40 * millisecond
	turnIdle    = 12 * millisecond // without a change, after which a turn ends; mounts gather theirs for 5 ms
	firstMisses = 3                // see FirstMisses
	unusedMost  = 2                // turns in a row without a change, which show that the programs have gone on to other work

	pauseLeast, pauseMost = 500 * millisecond, 60_000 * millisecond // after turns that were slower from the start
)

// dirTurns is the use of one crowded directory. Times are monotonic.
type dirTurns struct {
	since   int64          // when the count began
	changes map[uint64]int // by session
	pause   int64          // the last one
	retry   int64          // no turns begin before

	takers []uint64 // nil: there are no turns
	rate   float64  // changes a nanosecond before they began
	proven bool     // they have passed a review

	turn
	waiting []uint64
	unused  int // turns in a row without a change
}

type turn struct {
	owner       uint64 // 0: none
	began, used int64
	changed     bool // the owner has changed a name
	misses      int  // of its lookups
}

// count notes a session's change.
func (d *dirTurns) count(id uint64, now int64) {
	d.review(now)
	if d.changes[id]++; id == d.owner {
		d.used, d.changed, d.unused = now, true, 0
	}
}

// review begins, continues or ends the turns when a count is complete.
func (d *dirTurns) review(now int64) {
	span, taking := sampleTime, d.takers != nil
	if taking {
		span = reviewTime
	}
	if now-d.since < span {
		return
	}
	var busy []uint64
	total := 0
	for id, n := range d.changes {
		if total += n; n >= takerLeast {
			busy = append(busy, id)
		}
	}
	rate := float64(total) / float64(now-d.since)
	suits := len(busy) > 1 && len(busy) <= takersMost && now-d.since < 2*span
	switch {
	case !taking && suits && now >= d.retry:
		d.takers, d.rate, d.proven = busy, rate, false
	case taking && suits && rate >= turnsGain*d.rate:
		d.takers, d.proven, d.pause = busy, true, 0
	case taking:
		if !d.proven {
			d.pause = min(max(2*d.pause, pauseLeast), pauseMost)
		}
		d.retry = now + d.pause
		d.stop()
	}
	d.recount(now)
}

func (d *dirTurns) stop() { d.takers, d.turn, d.waiting, d.unused = nil, turn{}, nil, 0 }

func (d *dirTurns) recount(now int64) {
	d.since = now
	clear(d.changes)
}

// end is when the owner's turn is over, unless it changes a name before.
func (d *dirTurns) end() int64 {
	return min(d.began+min(roundTime/int64(len(d.takers)-1), turnMost), d.used+turnIdle)
}

// await queues a session that takes turns, and passes on a turn that is over. It returns how long the session waits
// before it asks again; 0: not at all.
func (d *dirTurns) await(id uint64, now int64) int64 {
	if d.review(now); !slices.Contains(d.takers, id) {
		return 0
	}
	if id != d.owner && !slices.Contains(d.waiting, id) {
		d.waiting = append(d.waiting, id)
	}
	if len(d.waiting) > 0 && (d.owner == 0 || now >= d.end()) {
		if d.owner != 0 && !d.changed {
			d.unused++
		}
		if d.unused == unusedMost {
			d.stop()
			d.recount(now)
			return 0
		}
		if id == d.owner {
			d.waiting = append(d.waiting, id)
		}
		d.turn, d.waiting = turn{owner: d.waiting[0], began: now, used: now}, d.waiting[1:]
	}
	if id == d.owner {
		return 0
	}
	return d.end() - now
}

// countChange precedes a session's change of a name.
func (m *Manager) countChange(by uint64, dir inode.Ino) {
	d, now := m.turns[dir], m.host.Nanos()
	if d == nil && m.crowded(dir) && !m.Disabled.Has(optim.DirSlices) {
		if len(m.turns) >= maxTurned {
			maps.DeleteFunc(m.turns, func(_ inode.Ino, d *dirTurns) bool { return now-d.since > 2*reviewTime })
		}
		if len(m.turns) < maxTurned {
			d = &dirTurns{since: now, changes: map[uint64]int{}}
			m.turns[dir] = d
		}
	}
	if d != nil {
		d.count(by, now)
	}
}

// AwaitTurn precedes a session's lookup in a directory, or its question for the attributes. It returns for how many
// nanoseconds the request waits before it asks again; 0: it may go on.
func (m *Manager) AwaitTurn(id uint64, dir inode.Ino) int64 {
	d, now := m.turns[dir], m.host.Nanos()
	if d == nil {
		return 0
	}
	owner := d.owner
	if !d.changed && m.handsOver(dir, owner) {
		d.began, d.used = now, now
	} else if m.host.MarkedByOthers(dir, 0) { // the owner may be waiting for the changelog
		d.used = now
	}
	left := d.await(id, now)
	if d.owner != owner && d.owner != 0 {
		m.RevokeOthers(nil, d.owner, dir, caps.All)
	}
	return left
}

// handsOver reports whether another session is giving W on a directory back. A turn begins when it has.
func (m *Manager) handsOver(dir inode.Ino, to uint64) bool {
	var few [1]caps.Holder
	writers := m.table.Holders(few[:0], dir, to, inode.W)
	return len(writers) > 0 && m.table.Revoking(dir, writers[0].Session)
}

// hasTurn reports whether a session is treated as if it were alone in a directory.
func (m *Manager) hasTurn(id uint64, dir inode.Ino) bool {
	d := m.turns[dir]
	return d != nil && d.owner == id
}

// FirstMisses notes that a session has not found a name, and reports whether that is among the first of its turn. There
// are several, since a mount cannot use the answer to a request that it has sent before its last hand-over.
func (m *Manager) FirstMisses(id uint64, dir inode.Ino) bool {
	if !m.hasTurn(id, dir) {
		return false
	}
	m.turns[dir].misses++
	return m.turns[dir].misses <= firstMisses
}
