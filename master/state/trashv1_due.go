package state

import "github.com/varvefs/varve/inode"

// Each shade says when something in its directory may be due, and a heap has the one that is first on top.
// A look goes through the names in the order in which they came and stops where, by its ctime, nothing behind a name
// can be due. A file that loses one of its names in the trash gets a new ctime, so names behind its others may be
// given up late.

// looks is how many names are looked at for each that may be given up.
const looks = 8

func (v *trashV1) dueAt(i uint32) uint32 { return v.due.read(i >> pageShift)[i&pageMask] }

func (v *trashV1) duePut(i, x uint32) {
	v.due.write(i >> pageShift)[i&pageMask] = x
	v.shades.mut(x).place = i
}

// dueAdd puts a new shade into the heap.
func (v *trashV1) dueAdd(x uint32) {
	v.due.push(x)
	v.shades.mut(x).place = v.due.n - 1
	v.dueMoved(x)
}

// dueDrop takes a shade out of the heap.
func (v *trashV1) dueDrop(x uint32) {
	i := v.shades.at(x).place
	last, _ := v.due.pop()
	if last != x {
		v.duePut(i, last)
		v.dueMoved(last)
	}
}

// setDue says when a shade is due.
func (v *trashV1) setDue(x uint32, at int64) {
	if v.shades.at(x).due != at {
		v.shades.mut(x).due = at
		v.dueMoved(x)
	}
}

// dueMoved finds the right place for a shade of which the time has changed.
func (v *trashV1) dueMoved(x uint32) {
	i, at := v.shades.at(x).place, v.shades.at(x).due
	for i > 0 {
		up := v.dueAt((i - 1) / 2)
		if v.shades.at(up).due <= at {
			break
		}
		v.duePut(i, up)
		i = (i - 1) / 2
	}
	for {
		low := 2*i + 1
		if low >= v.due.n {
			break
		}
		if low+1 < v.due.n && v.shades.at(v.dueAt(low+1)).due < v.shades.at(v.dueAt(low)).due {
			low++
		}
		if v.shades.at(v.dueAt(low)).due >= at {
			break
		}
		v.duePut(i, v.dueAt(low))
		i = low
	}
	if v.dueAt(i) != x {
		v.duePut(i, x)
	}
}

// expect notes that something with this trash time has come into a directory in the trash, or that it was
// itself removed.
func (s *State) expect(dir, keep uint32) {
	x := s.trashV1.shadeOf(dir)
	if x == 0 {
		return
	}
	if rec := s.trashV1.shades.at(x); keep < rec.least {
		s.trashV1.shades.mut(x).least = keep
	}
	s.trashV1.setDue(x, min(s.trashV1.shades.at(x).due, later(s.head.time, keep)))
}

// freeShade forgets the shade of a directory that is gone, or no longer in the trash.
func (s *State) freeShade(dir uint32) {
	x := s.trashV1.shadeOf(dir)
	if x == 0 {
		return
	}
	s.trashV1.dueDrop(x)
	s.trashV1.byDir.remove(shadeChain{&s.trashV1}, x, mix(uint64(dir)))
	s.trashV1.shades.release(x, shade{})
}

func (o *Expire) applyV1(s *State, r *Result) {
	left := int(o.Max) * looks
	for left > 0 && s.trashV1.due.n > 0 {
		x := s.trashV1.dueAt(0)
		if s.trashV1.shades.at(x).due > o.Until {
			return
		}
		left--
		if dir := s.trashV1.shades.at(x).dir; !s.trashed(dir) {
			s.comeBack(x, &left)
		} else {
			s.expireIn(x, o.Until, &left, r)
		}
	}
	r.More = s.trashV1.due.n > 0 && s.trashV1.shades.at(s.trashV1.dueAt(0)).due <= o.Until
}

// look is a look for what is due in one directory.
type look struct {
	until int64
	left  *int
	found []uint32
	vague bool // there are names of which no time is known
	whole bool // it has come to its end
}

// expireIn gives up what is due in one directory, and the directory if that is all.
func (s *State) expireIn(x uint32, until int64, left *int, r *Result) {
	l := &look{until: until, left: left, whole: true}
	s.lookIn(x, l)
	for _, edge := range l.found {
		s.giveUp(edge, r)
	}
	rec := s.trashV1.shades.mut(x)
	if !l.whole {
		return // it is still due
	}
	soonest := rec.soonest
	rec.cursor, rec.soonest = 0, never
	d := s.dirs.at(s.inodes.at(rec.dir).ext)
	if l.vague {
		if rec.marked == 0 || later(rec.marked, rec.least) <= until {
			rec.mark, rec.marked = d.next, s.head.time
		}
		soonest = min(soonest, max(later(rec.marked, rec.least), until+1))
	}
	if d.names.count > 0 || x == topShade {
		s.trashV1.setDue(x, soonest)
		return
	}
	n := s.inodes.at(rec.dir)
	if at := later(n.ctime, s.traitsOf(n).trash); rec.of == 0 && at > until {
		s.trashV1.setDue(x, at)
		return
	}
	if *left <= 0 {
		s.trashV1.setDue(x, until)
		return
	}
	*left -= looks
	s.giveUp(s.firstName(n), r)
}

// lookIn looks at the names behind the cursor of a shade.
func (s *State) lookIn(x uint32, l *look) {
	rec := s.trashV1.shades.mut(x)
	if rec.cursor == 0 {
		rec.soonest = never
	}
	old := rec.marked != 0 && later(rec.marked, rec.least) <= l.until
	names := s.dirs.at(s.inodes.at(rec.dir).ext).names
	s.nodes.ascend(&names, rec.cursor, maxPlace, func(place uint64, edge uint32) bool {
		if *l.left <= 0 {
			rec.cursor, l.whole = place, false
			return false
		}
		*l.left--
		child := s.edges.at(edge).child
		n := s.inodes.at(child)
		if n.kind() == inode.Dir {
			return true // it has a shade of its own
		}
		at := later(n.ctime, s.traitsOf(n).trash)
		switch {
		case n.flags&nameless != 0 || n.flags&manyNames != 0 && !s.inTrash(child):
			if l.vague = true; !old || place >= rec.mark {
				return true
			}
		case at > l.until:
			rec.soonest = min(rec.soonest, at)
			next := later(n.ctime, rec.least)
			if next > l.until {
				rec.soonest = min(rec.soonest, next)
				return false
			}
			return true
		}
		l.found = append(l.found, edge)
		*l.left -= looks
		return true
	})
}

// emptiedV1 sees to a directory in the trash that has lost a name: after so many seconds one without any goes, too,
// unless it was removed itself and its own time is not up.
func (s *State) emptiedV1(dir, stays uint32) {
	if x := s.trashV1.shadeOf(dir); x > topShade && s.dirs.at(s.inodes.at(dir).ext).names.count == 0 {
		s.trashV1.setDue(x, min(s.trashV1.shades.at(x).due, later(s.head.time, stays)))
	}
}
