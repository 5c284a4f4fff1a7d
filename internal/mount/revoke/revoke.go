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
	Drain      Step = iota // Advance: wait until uses and async operations have ended
	Push                   // Advance, and begin the effects of the writeback.File
	Flush                  // Advance: wait until the replicas have accepted the data
	Sync                   // have the replicas make the data durable
	Claim                  // Advance: wait for other commits, and claim the file
	Commit                 // commit the files, which are claimed
	Pause                  // Advance: wait until the chunks are idle, or there is more to send or sync
	Forget                 // drop what the mount has cached under R
	Invalidate             // have the kernel drop what Item.Stale and Item.Names say, and wait until it has
	Answer                 // caps.State.Surrender, reply, and then caps.State.Answered, which bars late grants
	Done
)

// View is an inode at one moment, under its lock.
type View struct {
	Caps    *caps.State
	Data    *writeback.File // nil: the inode has no write-back state
	Dead    bool            // the inode is gone, or the mount has ended
	Making  bool            // the async operation that creates the inode is unanswered
	Setting bool            // unanswered async operations change the attributes
	Naming  bool            // the inode is a directory with unanswered async operations
}

// writable reports whether the file's dirty data can be written back. Data of a lost W cannot: it needs W again, which
// comes only after the answer to the revocation, so the answer must not wait for it.
func (v View) writable() bool { return v.Data != nil && !v.Dead && !v.Data.Stranded() }

// Item is the revocation of one inode. N is the mount's type for inodes.
type Item[N any] struct {
	caps.Revocation
	Node  N
	Ino   inode.Ino
	Names []string // the names that another mount changes in the directory
	// KeepsPages says that the kernel drops only the attributes of a file. The mount sets it by the end of step Forget.
	KeepsPages bool

	stamp   uint64 // writeback.File.Stamp at the step Push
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

// Stale reports what the kernel must drop: contents is attributes and pages, and names is all names in the directory.
// If only W is revoked, the kernel drops nothing, since it has what this mount wrote.
func (it *Item[N]) Stale() (contents, names bool) {
	return it.Gone&inode.R != 0, it.Gone&inode.D != 0
}

// Machine orders the steps of one wire.Recall, up to its answer.
type Machine[N any] struct {
	next  Step
	items []*Item[N]
	dirty []*Item[N] // sorted by inode, the order in which all callers claim files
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

// Next returns the next step, and the items to which it applies. Call it when the previous step is complete.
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

// Loss says what the mount must drop after it has lost capabilities without a revocation.
type Loss struct {
	Gone       inode.Rights
	Forget     bool // drop what the mount has cached under R
	Invalidate bool // have the kernel drop all that it has of the inode
}

// Confirm drops the inode's capabilities that the master has not confirmed on a new connection; kept is the rest.
func Confirm(v View, kept inode.Rights) Loss {
	if v.Making {
		return Loss{} // the reply to the inode's wire.Make will bring its capabilities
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
