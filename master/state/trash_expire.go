package state

import (
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

const (
	never = math.MaxInt64 // when that expires which does not
	nanos = 1e9
	// emptyStays is for how many seconds a directory in the trash stays that has nothing left: a program may be about
	// to remove it, too.
	emptyStays = 60
)

// later is a time so many seconds behind another one.
func later(at int64, secs uint32) int64 {
	if at > never-int64(secs)*nanos {
		return never
	}
	return at + int64(secs)*nanos
}

func (t Trash) heapAt(i uint32) uint32 { return t.s.trash.heap.read(i >> pageShift)[i&pageMask] }

func (t Trash) heapPut(i, x uint32) {
	t.s.trash.heap.write(i >> pageShift)[i&pageMask] = x
	t.mut(x).heap = i
}

// heapAdd puts a new entry, which never expires, into the heap.
func (t Trash) heapAdd(x uint32) {
	t.mut(x).heap = t.s.trash.heap.n
	t.s.trash.heap.push(x)
}

func (t Trash) heapDrop(x uint32) {
	if last, _ := t.s.trash.heap.pop(); last != x {
		t.heapPut(t.at(x).heap, last)
		t.setDue(last, t.dueOf(last))
	}
}

// setDue says when an entry expires, and moves it to its place in the heap.
func (t Trash) setDue(x uint32, due int64) {
	if due != never {
		due -= stepsOf(t.s).sum
	}
	t.mut(x).due = due
	i, n := t.at(x).heap, t.s.trash.heap.n
	for ; i > 0 && t.at(t.heapAt((i-1)/2)).due > due; i = (i - 1) / 2 {
		t.heapPut(i, t.heapAt((i-1)/2))
	}
	for i < n/2 {
		low := 2*i + 1
		if low+1 < n && t.at(t.heapAt(low+1)).due < t.at(t.heapAt(low)).due {
			low++
		}
		if t.at(t.heapAt(low)).due >= due {
			break
		}
		t.heapPut(i, t.heapAt(low))
		i = low
	}
	t.heapPut(i, x)
}

// due is when the first entry expires.
func (t Trash) due() int64 {
	if t.s.trash.heap.n == 0 {
		return never
	}
	return t.dueOf(t.heapAt(0))
}

// dueOf is when an entry expires.
func (t Trash) dueOf(x uint32) int64 {
	if due := t.at(x).due; due != never {
		return due + stepsOf(t.s).sum
	}
	return never
}

func (o *Expire) apply(s *State, _ *Entry, r *Result) {
	t := s.Trash()
	switch {
	case o.Max > MaxPurged:
		r.Code = status.Invalid
	case !t.Upgraded():
		o.applyV1(s, r)
	case t.restoring():
		t.fill(int(o.Max), r)
		r.More = t.restoring() || t.due() <= o.Until
	default:
		for left := o.Max; left > 0 && t.due() <= min(o.Until, never-1); left-- {
			t.expire(t.heapAt(0), o.Until, r)
		}
		r.More = t.due() <= min(o.Until, never-1)
	}
}

// expire gives up an entry. A directory that is not empty stays until it is.
func (t Trash) expire(x uint32, now int64, r *Result) {
	e := t.at(x)
	// A step back has also moved the entries from before a step ahead that an earlier version has not logged.
	if hasSteps(t.s) && e.role != LiveMirror && e.role != MovedDir && e.removed <= now {
		if due := later(e.removed, t.s.traitsOf(t.s.inodes.at(e.inode)).trash); due > now {
			t.setDue(x, due)
			return
		}
	}
	if e.mirror != 0 && t.s.countIn(e.inode) > 0 {
		t.setDue(x, never)
		return
	}
	t.s.giveUp(t.edge(x), r)
}

// emptied sees to a directory that has lost a name. One in the trash without any goes after so many seconds, unless
// it was removed itself and its own time is not up.
func (t Trash) emptied(dir, stays uint32) {
	x := t.entryOf(dir)
	if x == 0 || dir == t.root().top || t.s.countIn(dir) > 0 {
		return
	}
	if m := t.mirrorRec(x); t.at(x).role == LiveMirror || t.at(x).due == never || m.expired {
		t.mirrorMut(x).expired = t.at(x).role == RemovedDir
		t.setDue(x, later(t.s.head.time, stays))
	}
}

// giveUp takes a name out of the trash for good.
func (s *State) giveUp(edge uint32, r *Result) {
	ref := *s.edges.at(edge)
	number := s.numberOf(ref.child)
	s.loseName(edge, nil, s.head.time, r)
	r.Count++
	r.Inos = append(r.Inos, number)
	s.emptied(ref.parent, 0)
}

func (o *PurgeEntries) apply(s *State, _ *Entry, r *Result) {
	t := s.Trash()
	for _, p := range o.Entries {
		if x := t.find(p); x != 0 && (t.at(x).mirror == 0 || s.countIn(t.at(x).inode) == 0) {
			s.giveUp(t.edge(x), r)
		}
	}
}

func (o *Purge) apply(s *State, _ *Entry, r *Result) {
	edge, dir, code := s.findName(o.Parent, o.Name)
	switch {
	case code != status.OK:
		r.Code = code
	case !s.trashed(dir) || o.Max > MaxPurged:
		r.Code = status.Invalid
	default:
		left := int(o.Max)
		r.More = !s.purge(edge, &left, r)
		r.Trash = o.Parent
	}
}

// purge gives up a name in the trash and all below it; false: there is more than left.
func (s *State) purge(edge uint32, left *int, r *Result) bool {
	for child := s.edges.at(edge).child; s.inodes.at(child).kind() == inode.Dir; {
		var some []uint32
		names := s.dirs.at(s.inodes.at(child).ext).names
		s.nodes.descend(&names, maxPlace+1, func(_ uint64, inner uint32) bool {
			some = append(some, inner)
			return len(some) < *left
		})
		if len(some) == 0 {
			break
		}
		if !slices.ContainsFunc(some, func(inner uint32) bool { return !s.purge(inner, left, r) }) {
			continue
		}
		return false
	}
	if *left <= 0 {
		return false
	}
	*left--
	s.giveUp(edge, r)
	return true
}
