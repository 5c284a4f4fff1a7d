package state

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/inode"
)

// A snapshot has an inode if the way up from it led to the snapshot's root at that time. Versions know their names, and
// the snapshot keeps those of all directories on that way, so the answer is exact whatever was renamed since.

// ancestors yields a directory and those that were above it in a snapshot, as far as they are known.
func (t Snaps) ancestors(id inode.SnapID, dir uint32) iter.Seq2[uint32, record] {
	return func(yield func(uint32, record) bool) {
		for r := t.recordAt(id, dir); r.inode != 0 && yield(dir, r); r = t.recordAt(id, dir) {
			dir = t.positionOf(r).dir
		}
	}
}

// under reports whether an inode was top, or below it by any name, when a snapshot was taken.
func (t Snaps) under(id inode.SnapID, slot, top uint32) (found bool) {
	r := t.recordAt(id, slot)
	if r.inode == 0 || slot == top {
		return r.inode != 0
	}
	t.eachPosition(r, func(p position) bool {
		for dir := range t.ancestors(id, p.dir) {
			if found = dir == top; found {
				break
			}
		}
		return !found
	})
	return found
}

// ascent is a way up that is still to be followed from an inode, for some snapshots.
type ascent struct {
	slot   uint32
	ranges []idRange // descending
}

// seeing yields the snapshots in a range that have an inode, in runs of one root. Some may come several times if it has
// several names.
func (t Snaps) seeing(slot uint32, within idRange) iter.Seq2[uint32, []inode.SnapID] {
	return func(yield func(uint32, []inode.SnapID) bool) {
		for todo := []ascent{{slot, []idRange{within}}}; len(todo) > 0; {
			a := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			if ids := t.s.snaps.roots[a.slot].snaps; len(ids) > 0 {
				for _, r := range a.ranges {
					first, _ := slices.BinarySearch(ids, r.from)
					end, _ := slices.BinarySearch(ids, r.to+1)
					if first < end && !yield(a.slot, ids[first:end]) {
						return
					}
				}
			}
			todo = t.stepUp(a, todo)
		}
	}
}

// stepUp appends the ascents that continue one: it divides its ranges among the directories that the inode was in.
func (t Snaps) stepUp(a ascent, todo []ascent) []ascent {
	others := len(todo)
	add := func(dir uint32, part idRange) {
		t.s.snaps.effort++
		if len(todo) == others || todo[len(todo)-1].slot != dir {
			todo = append(todo, ascent{dir, []idRange{part}})
			return
		}
		up := &todo[len(todo)-1]
		if last := &up.ranges[len(up.ranges)-1]; last.from <= part.to+1 {
			last.from = part.from
		} else {
			up.ranges = append(up.ranges, part)
		}
	}
	for r := range t.records(a.slot) {
		t.s.snaps.effort++
		for ; len(a.ranges) > 0; a.ranges = a.ranges[1:] {
			if part := (idRange{max(r.from, a.ranges[0].from), min(r.to, a.ranges[0].to)}); part.from <= part.to {
				t.eachPosition(r, func(p position) bool {
					add(p.dir, part)
					return true
				})
			}
			if a.ranges[0].from < r.from {
				break // an older record has the rest
			}
		}
		if len(a.ranges) == 0 {
			break
		}
	}
	return todo
}

// holder is the newest snapshot of a root that has something.
type holder struct {
	root uint32
	id   inode.SnapID
}

// holders returns those of an inode among a range of snapshots.
func (t Snaps) holders(slot uint32, within idRange) (list []holder) {
	for root, ids := range t.seeing(slot, within) {
		i := slices.IndexFunc(list, func(h holder) bool { return h.root == root })
		if i < 0 {
			i, list = len(list), append(list, holder{root: root})
		}
		list[i].id = max(list[i].id, ids[len(ids)-1])
	}
	return list
}

// unsaved reports whether a snapshot has a living inode as it is.
func (t Snaps) unsaved(slot uint32) bool {
	b := &t.s.snaps
	stamp, _ := t.note(slot)
	if b.none() || stamp >= b.last {
		return false
	}
	// Every lookup of a file asks. Mostly the newest snapshot above it answers, without a look at older versions.
	for dir := slot; dir != 0; dir = t.s.above(dir) {
		if ids := b.roots[dir].snaps; len(ids) > 0 && ids[len(ids)-1] > stamp && t.under(ids[len(ids)-1], slot, dir) {
			return true
		}
	}
	return len(t.holders(slot, idRange{stamp + 1, b.last})) > 0
}
