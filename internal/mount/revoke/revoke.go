// Package revoke decides how a mount gives capabilities back: what the answer to a wire.Recall waits for, and in which
// order. It is pure. Package fileproto carries its steps out.
//
// Begin stops new uses of an inode. Machine.Next names one step after the other, each for a list of inodes: a listing
// by another mount revokes W on all files that were just made, and they are written and committed together. In the
// steps that wait for an inode, each change of it is an event for Item.Advance.
package revoke

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Step is what the mount has to do next.
type Step uint8

// The steps, in their order. Those from Push to Pause are repeated until the master has all that was written.
const (
	Drain      Step = iota // Advance: uses and async operations end
	Push                   // Advance, and begin the effects of the writeback.File
	Flush                  // Advance: the replicas accept the data
	Sync                   // have the replicas make it durable
	Claim                  // Advance: other commits end
	Commit                 // commit the files, which are claimed
	Pause                  // Advance: work on the chunks ends, or there is something to send or sync again
	Forget                 // drop what the mount has cached under R
	Invalidate             // have the kernel drop what Item.Stale and Item.Names say, and wait for that
	Answer                 // caps.State.Surrender, reply, and then caps.State.Answered, which bars late grants
	Done
)

// View is an inode at one moment, under its lock.
type View struct {
	Caps    *caps.State
	Data    *writeback.File // nil: it has none
	Dead    bool            // it exists no more, or the mount has ended
	Making  bool            // the master does not know it yet
	Setting bool            // async operations change its attributes
	Naming  bool            // it is a directory with async operations
}

// writable reports whether data can reach the master. Stranded data needs W again, and so the answer to the
// revocation, which therefore must not wait for it.
func (v View) writable() bool { return v.Data != nil && !v.Dead && !v.Data.Stranded() }

// Item is the revocation of one inode. N is the mount's type for inodes.
type Item[N any] struct {
	caps.Revocation
	Node  N
	Ino   inode.Ino
	Names []string // that have changed in the directory
	// KeepsPages says that the kernel drops only the attributes of a file. The mount decides that by the step Forget.
	KeepsPages bool

	stamp   uint64 // of what was pushed
	dirty   bool   // the master may lack something that was done under W
	claimed bool
}

// Begin stops new uses of what the master revokes.
func Begin[N any](node N, s *caps.State, m *wire.RecallItem) *Item[N] {
	it := &Item[N]{Node: node, Ino: m.Ino, Names: m.Names}
	if len(m.Names) > 0 {
		it.Revocation = s.RevokeNames()
	} else {
		it.Revocation = s.Revoke(m.Keep)
	}
	it.dirty = it.Wrote && it.Gone&inode.W != 0
	return it
}

// Advance does the inode's part of a step. If it returns false, it is called again when the inode has changed.
func (it *Item[N]) Advance(step Step, v View) bool {
	switch step {
	case Drain:
		async := it.Gone&inode.W != 0 && (it.Wrote && v.Setting || v.Naming)
		return !v.Caps.Used(it.Gone) && !async
	case Push:
		if it.dirty = v.writable() && v.Caps.Holds(inode.W) && v.Data.Pending(); it.dirty {
			v.Data.Push()
			it.stamp = v.Data.Stamp()
		}
	case Flush:
		return !v.writable() || v.Data.Settled(it.stamp)
	case Claim:
		if v.writable() && v.Data.Claimed() {
			return false
		}
		it.claimed = v.writable() && v.Data.AtRest() && v.Data.Claim()
	case Pause:
		return !v.writable() || v.Data.AtRest() || !v.Data.Durable(v.Data.Stamp())
	}
	return true
}

// Stale tells what the kernel must drop: attributes and pages, and all names in the directory. When only W goes, the
// kernel has what this mount wrote.
func (it *Item[N]) Stale() (contents, names bool) {
	return it.Gone&inode.R != 0, it.Gone&inode.D != 0
}

// Machine is one wire.Recall on the way to its answer.
type Machine[N any] struct {
	next  Step
	items []*Item[N]
	dirty []*Item[N] // by inode, the order in which everybody claims
}

// New returns the machine for the items of a wire.Recall.
func New[N any](items []*Item[N]) *Machine[N] {
	dirty := filter(items, func(it *Item[N]) bool { return it.dirty })
	slices.SortStableFunc(dirty, func(a, b *Item[N]) int { return cmp.Compare(a.Ino, b.Ino) })
	return &Machine[N]{items: items, dirty: slices.CompactFunc(dirty, func(a, b *Item[N]) bool { return a.Ino == b.Ino })}
}

// Deliver returns a machine that only writes and commits the files of items, of which Node and Ino are set.
func Deliver[N any](items []*Item[N]) *Machine[N] {
	for _, it := range items {
		it.dirty = true
	}
	return &Machine[N]{next: Push, dirty: New(items).dirty}
}

// Next is called when the last step is complete. It returns the next one, and whom that is for.
func (m *Machine[N]) Next() (Step, []*Item[N]) {
	for m.next != Done {
		step := m.next
		m.next++
		items := m.items
		switch step {
		case Push, Sync, Claim:
			items = m.dirty
		case Flush:
			m.dirty = slices.DeleteFunc(m.dirty, func(it *Item[N]) bool { return !it.dirty })
			if items = m.dirty; len(items) == 0 {
				m.next = Forget
			}
		case Commit:
			items = filter(m.dirty, func(it *Item[N]) bool { return it.claimed })
		case Pause:
			items, m.next = filter(m.dirty, func(it *Item[N]) bool { return !it.claimed }), Push
		case Forget:
			items = filter(items, func(it *Item[N]) bool { return it.Gone&inode.R != 0 })
		}
		if len(items) > 0 || step == Answer && items != nil { // an empty Recall is answered, too
			return step, items
		}
	}
	return Done, nil
}

func filter[N any](items []*Item[N], keep func(*Item[N]) bool) (kept []*Item[N]) {
	for _, it := range items {
		if keep(it) {
			kept = append(kept, it)
		}
	}
	return kept
}

// Loss is what follows when capabilities have gone without a revocation.
type Loss struct {
	Gone       inode.Rights
	Forget     bool // drop what the mount has cached under R
	Invalidate bool // have the kernel drop all that it has of the inode
}

// Confirm keeps of an inode's capabilities those that the master has confirmed on a new connection.
func Confirm(v View, kept inode.Rights) Loss {
	if v.Making {
		return Loss{} // the answer to its Make will say
	}
	gone := v.Caps.Confirm(kept)
	if gone == 0 {
		return Loss{}
	}
	if gone&inode.W != 0 && v.Data != nil {
		v.Data.LostW()
	}
	return Loss{Gone: gone, Forget: v.Caps.Held()&(inode.R|inode.W) == 0, Invalidate: true}
}
