package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A merge that is too large for one entry goes over the copy in up to three passes of MergeSteps. The first two change
// nothing that a mount sees, so a merge that is refused there has no effect. SnapshotEnd does the rest, as soon as that
// is small enough: if few files differ, they still appear at one moment.

type mergePass uint8

const (
	pruning  mergePass = iota // takes out of the copy what is in its place already
	counting                  // adds up the rest for the quotas
	moving                    // moves it into place
	moved                     // only the top of the copy is left
)

// merging is how far such a merge is.
type merging struct {
	pass    mergePass
	cursors map[uint32]mergeCursor // by the directories of the copy in which this pass has paused
	sources map[uint32]uint32      // edges that pruning has left -> meeting.from. A search would pass all pruned names
	growing *growing               // while counting
	growth  []Growth               // from then until the first step that moves
}

// mergeCursor is the places at which a pass goes on in a directory of the copy, and in its source.
type mergeCursor struct{ copy, source uint64 }

// landing reports whether names of the copy may have landed. Here and in sourceOf, g may be nil.
func (g *merging) landing() bool {
	return g != nil && (g.pass == moved || g.pass == moving && len(g.cursors) > 0)
}

func (g *merging) sourceOf(edge uint32) uint32 {
	if g == nil {
		return 0
	}
	return g.sources[edge]
}

// MergePlan is what the next entry of a whole copy is about.
type MergePlan struct {
	Landing
	Step   *MergeStep // nil: the entry is SnapshotEnd
	Dry    bool       // the step only looks at the names of Landing
	Growth []Growth   // of this step and all later ones, if it is the first that is not Dry
}

// PlanMerge is BoundedLanding, but gives a step of most names where that is TooBig.
func PlanMerge(s *State, most uint32) (MergePlan, status.Code) {
	c := s.copying
	if c == nil || c.top == 0 || c.merging == nil || c.merging.pass != moving && len(c.merging.cursors) == 0 {
		if all, code := BoundedLanding(s); code != status.TooBig || c.merging.landing() {
			return MergePlan{Landing: all}, code
		}
	}
	w, code := c.walk(s, most, nil)
	step := &MergeStep{Most: most, Plan: w.sum}
	return MergePlan{Landing: w.Landing, Step: step, Dry: w.from.pass < moving, Growth: w.from.growth}, code
}

// Leftovers lists the files among the next most names that copying.remove takes from a copy that was given up.
// Nothing else changes those names, so the list holds until that step.
func Leftovers(s *State, most int) (files []inode.Ino) {
	var visit func(slot uint32) bool
	visit = func(slot uint32) bool {
		if s.inodes.at(slot).kind() != inode.Dir {
			files = append(files, s.numberOf(slot))
			return true
		}
		names := s.entriesOf(slot)
		s.nodes.ascend(&names, 0, maxPlace, func(_ uint64, edge uint32) bool {
			most--
			return most >= 0 && visit(s.edges.at(edge).child)
		})
		return most > 0
	}
	for _, slot := range slices.Backward(s.copying.rubbish) {
		if !visit(slot) {
			break
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// mergeWalk finds the meetings of one step. It changes nothing.
type mergeWalk struct {
	landing
	from     merging
	left     int       // of the work
	meetings []meeting // without the top. A directory comes after all that is in it
	cursors  map[uint32]mergeCursor
	sum      uint64 // see MergeStep.Plan
}

func (c *copying) walk(s *State, most uint32, growth *growing) (*mergeWalk, status.Code) {
	w := &mergeWalk{landing: landing{s: s, c: c, growth: growth}, left: int(max(most, 1)), cursors: map[uint32]mergeCursor{}}
	if c.merging != nil {
		w.from = *c.merging
	}
	m, code := w.first()
	if code == status.OK {
		code = w.visit(m, 0)
	}
	for _, ino := range w.Restored {
		w.sum = mix(w.sum ^ uint64(ino))
	}
	return w, code
}

// merges reports whether a meeting is one of two directories.
func (m meeting) merges(s *State) bool {
	return m.old != 0 && s.inodes.at(m.old).kind() == inode.Dir && s.inodes.at(m.copy).kind() == inode.Dir
}

// paused reports whether the work has run out before the end of the pass.
func (w *mergeWalk) paused() bool { return len(w.cursors) > 0 }

func (w *mergeWalk) visit(m meeting, depth int) (code status.Code) {
	if m.merges(w.s) {
		code = w.descend(m, depth)
	} else {
		code = w.meet(m)
	}
	if code != status.OK || w.paused() || m.edge == 0 {
		return code
	}
	if w.left--; m.old != 0 {
		w.left -= mergeWork(w.s, m) + int(w.s.weigh(m.old).chunks/16)
	}
	w.meetings = append(w.meetings, m)
	w.sum = mix(mix(w.sum^uint64(m.edge)) ^ uint64(w.number(m.dir)) + uint64(len(w.Names)))
	return status.OK
}

// descend goes on in a directory that is merged.
func (w *mergeWalk) descend(m meeting, depth int) (code status.Code) {
	s, at, names := w.s, w.from.cursors[m.copy], w.s.entriesOf(m.copy)
	if depth > maxMerged {
		return status.TooBig
	}
	if names.count > 0 {
		if code = w.search(m.old); code != status.OK {
			return code
		}
	}
	s.nodes.ascend(&names, at.copy, maxPlace, func(place uint64, edge uint32) bool {
		source := at.source
		if code = w.visit(w.c.inside(s, m, edge, &source), depth+1); code != status.OK || w.paused() {
			return false
		}
		at = mergeCursor{place + 1, source}
		return w.left > 0
	})
	if w.left > 0 {
		w.merged(m)
	} else {
		w.cursors[m.copy], w.Kept = at, append(w.Kept, w.number(m.old))
	}
	return code
}

// MergeStep goes on with such a merge by Most names. If it fails it changes nothing, and the leader plans anew.
// If the merge was given up after it had begun to land, it removes Most names of the rest. Result: Inos.
type MergeStep struct {
	Most uint32
	Plan uint64   // a hash of what the leader has locked and revoked. If the step meets other names, it is status.Again
	Open []Opened // of the files that are replaced, or of Leftovers
}

// Code is OpMergeStep.
func (*MergeStep) Code() OpCode { return OpMergeStep }

// Fields encodes and decodes.
func (o *MergeStep) Fields(c *codec.Codec) {
	c.U32(&o.Most)
	c.U64(&o.Plan)
	openedFields(c, &o.Open)
}

func (o *MergeStep) String() string {
	return fmt.Sprintf("MERGESTEP(%d,0x%x,%s)", o.Most, o.Plan, list(o.Open))
}

func (o *MergeStep) apply(s *State, e *Entry, r *Result) {
	c, end := s.copying, &SnapshotEnd{Open: o.Open}
	if c != nil && c.failed != status.OK && c.merging.landing() {
		c.remove(s, o.Most, end, r)
		return
	}
	if c == nil || c.top == 0 || c.hollow || c.merging != nil && c.merging.pass == moved {
		r.Code = status.NotFound
		return
	}
	w, code := c.walk(s, o.Most, nil)
	if code != status.OK || w.sum != o.Plan {
		r.Code = status.Again
		return
	}
	if c.merging == nil {
		c.merging = &merging{cursors: map[uint32]mergeCursor{}, sources: map[uint32]uint32{}}
	}
	g := c.merging
	switch g.pass {
	case pruning:
		c.prune(s, w.meetings, r)
	case counting:
		g.growing.open = func(ino inode.Ino) bool { return len(end.holds(ino)) > 0 }
		_, _ = c.walk(s, o.Most, g.growing) // the same walk has just succeeded
	default:
		g.growth = nil
		c.move(s, w.meetings, end, e.Time, r)
	}
	if maps.Copy(g.cursors, w.cursors); w.paused() {
		return
	}
	clear(g.cursors)
	switch g.pass++; g.pass {
	case counting:
		g.growing = c.newGrowing(s, nil)
	case moving:
		g.growth, g.growing = g.growing.total(), nil
	}
}

func (c *copying) prune(s *State, meetings []meeting, r *Result) {
	for _, m := range meetings {
		if c.needless(s, m) {
			c.dropHidden(s, m.edge, r)
		} else {
			c.merging.sources[m.edge] = m.from
		}
	}
}

// needless reports whether an inode of the copy would change nothing.
func (c *copying) needless(s *State, m meeting) bool {
	if !m.merges(s) {
		return m.old != 0 && c.unchanged(s, m)
	}
	set := c.restoration(s, m)
	return s.entriesOf(m.copy).count == 0 && (set == nil || set.Valid == inode.SetMtime && set.Mtime == s.inodes.at(m.old).mtime)
}

// dropHidden is letGo while the copy goes on.
func (c *copying) dropHidden(s *State, edge uint32, r *Result) {
	c.working = true
	s.letGo(edge, r)
	c.working = false
}

// move is SnapshotEnd.merge for the meetings of a step. The owners of new trees and of hard links are charged at the
// end, and the leader keeps room for them until then.
func (c *copying) move(s *State, meetings []meeting, end *SnapshotEnd, now int64, r *Result) {
	for _, m := range meetings {
		if m.merges(s) {
			c.restore(s, m, now)
			c.dropHidden(s, m.edge, r)
			continue
		}
		if m.old != 0 {
			end.replace(s, m.there, now, r)
		}
		n, from := s.inodes.at(m.copy), s.edges.at(m.edge).parent
		if m.old != 0 && c.links[m.from] == 0 {
			c.hidden.change(s.traitsOf(n), n.goal, &weightless, new(s.weigh(m.copy)))
		}
		isDir := n.kind() == inode.Dir
		s.moveName(m.edge, m.dir, m.name)
		s.shiftLinks(from, m.dir, isDir)
		s.gained(m.dir, now)
	}
	c.giveQuotas(s)
}
