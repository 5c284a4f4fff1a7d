package state

import (
	"math"
	"slices"
)

// Range is the bytes of a lock, with both ends.
type Range struct{ First, Last uint64 }

// EveryByte is the range of a lock on a whole file.
var EveryByte = Range{0, math.MaxInt64}

// Excludes notes that who has got a write lock.
func (o *LockOwners) Excludes(who Owner, r Range) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.setExclusive(who, append(without(o.exclusive[who], r), r))
}

// Shares notes that who holds at most a read lock on r.
func (o *LockOwners) Shares(who Owner, r Range) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.setExclusive(who, without(o.exclusive[who], r))
}

// Exclusive says whether who may hold a write lock on a byte of r.
func (o *LockOwners) Exclusive(who Owner, r Range) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.exclusive[who], r.overlaps)
}

func (o *LockOwners) setExclusive(who Owner, list []Range) {
	if len(list) == 0 {
		delete(o.exclusive, who)
		return
	}
	if o.exclusive == nil {
		o.exclusive = map[Owner][]Range{}
	}
	if len(list) > maxExclusive {
		list = []Range{EveryByte}
	}
	o.exclusive[who] = list
}

// maxExclusive bounds the ranges that are kept for one owner.
const maxExclusive = 32

func (r Range) overlaps(s Range) bool { return r.First <= s.Last && s.First <= r.Last }

// without returns what is left of some ranges outside r.
func without(list []Range, r Range) (left []Range) {
	for _, s := range list {
		if s.First < r.First {
			left = append(left, Range{s.First, min(s.Last, r.First-1)})
		}
		if s.Last > r.Last {
			left = append(left, Range{max(s.First, r.Last+1), s.Last})
		}
	}
	return left
}
