// Package lockset keeps the advisory locks of one session, and splits and joins their ranges as fcntl(2) does.
//
// The master and the mount each have a Set, so that both count the same locks. The package is pure, and the caller owns
// the Set. A change takes logarithmic time for each lock that it adds or removes.
package lockset

import (
	"iter"
	"math"

	"github.com/google/btree"

	"github.com/varvefs/varve/inode"
)

// The types of a Lock. The numbers are those of wire.LockRead, LockWrite and LockFree.
const (
	Read uint8 = iota
	Write
	Free
)

// Lock covers the bytes Start to End of a file, inclusive. Ino, Flock and Owner name its holder.
type Lock struct {
	Ino        inode.Ino
	Owner      uint64
	Start, End uint64
	Pid        uint32
	Type       uint8
	Flock      bool
}

// Whole is the same lock over all bytes.
func (l Lock) Whole() Lock {
	l.Start, l.End = 0, math.MaxUint64
	return l
}

// less orders by holder and bytes. The locks of one holder do not overlap.
func less(a, b Lock) bool {
	switch {
	case a.Ino != b.Ino:
		return a.Ino < b.Ino
	case a.Flock != b.Flock:
		return b.Flock
	case a.Owner != b.Owner:
		return a.Owner < b.Owner
	}
	return a.End < b.End
}

// Set is a set of locks. Its zero value is empty.
type Set struct{ tree *btree.BTreeG[Lock] }

// Len counts the locks.
func (s *Set) Len() int {
	if s.tree == nil {
		return 0
	}
	return s.tree.Len()
}

// Clone makes a copy in constant time, which another goroutine may use.
func (s *Set) Clone() Set {
	if s.tree == nil {
		return Set{}
	}
	return Set{s.tree.Clone()}
}

// All yields the locks in the order of inode, kind, owner and bytes.
func (s *Set) All(yield func(Lock) bool) {
	if s.tree != nil {
		s.tree.Ascend(yield)
	}
}

// Overlapping yields, in order, the locks of l's holder that share a byte with l.
func (s *Set) Overlapping(l Lock) iter.Seq[Lock] {
	return func(yield func(Lock) bool) {
		if s.tree == nil {
			return
		}
		from := l
		from.End = l.Start
		s.tree.AscendGreaterOrEqual(from, func(h Lock) bool {
			return h.Ino == l.Ino && h.Flock == l.Flock && h.Owner == l.Owner && h.Start <= l.End && yield(h)
		})
	}
}

// Change replaces some locks of one holder by others.
type Change struct{ Removed, Added []Lock }

// Plan finds the change that puts l in the place of whatever its holder has on its bytes: older locks are cut or split,
// and neighbours of the same type are joined. A lock of type Free only clears.
func (s *Set) Plan(l Lock) (c Change) {
	near := l
	near.Start, near.End = max(l.Start, 1)-1, min(l.End, math.MaxUint64-1)+1
	for h := range s.Overlapping(near) {
		if h.Type == l.Type {
			l.Start, l.End = min(l.Start, h.Start), max(l.End, h.End)
		}
		if h.End < l.Start || l.End < h.Start {
			continue
		}
		c.Removed = append(c.Removed, h)
		if left := h; h.Start < l.Start {
			left.End = l.Start - 1
			c.Added = append(c.Added, left)
		}
		if right := h; h.End > l.End {
			right.Start = l.End + 1
			c.Added = append(c.Added, right)
		}
	}
	if l.Type != Free {
		c.Added = append(c.Added, l)
	}
	return c
}

// Apply makes a change that was planned since the last one.
func (s *Set) Apply(c Change) {
	if s.tree == nil {
		const degree = 16
		s.tree = btree.NewG(degree, less)
	}
	for _, l := range c.Removed {
		s.tree.Delete(l)
	}
	for _, l := range c.Added {
		s.tree.ReplaceOrInsert(l)
	}
}

// Put plans and applies.
func (s *Set) Put(l Lock) { s.Apply(s.Plan(l)) }
