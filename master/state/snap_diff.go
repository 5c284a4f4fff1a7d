package state

import (
	"bytes"
	"iter"
	"path"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A diff goes through the versions that were saved between two snapshots. An inode that both have reports its own names.
// A directory reports those of its changed names whose inodes only one side has, and all that is below them.

// DiffKind says what has become of a name.
type DiffKind uint8

// The kinds. A name that is Renamed is Changed, too, if more than the ctime differs.
const (
	Added DiffKind = iota + 1
	Removed
	Changed
	Renamed // what is below a renamed directory is not reported for that
)

// DiffName is a name on one side of a diff.
type DiffName struct {
	Ino  inode.Ino
	Dir  inode.Ino // 0 for Diff.Top
	Path string    // from Diff.Top, whose own is "."
}

// Difference is one result of a diff. They come in no useful order.
type Difference struct {
	What     DiffKind
	Kind     inode.Kind
	Old, New DiffName // one is zero for Added and Removed
	Data     bool     // of a Changed file: its bytes may differ
}

// Diff is a comparison under way. It refers to nothing in the master's memory, so a tool can keep it between its
// questions; whatever it makes of it, nothing outside Top is reported. If a side is Living, what changes between two steps
// may be missed or reported twice.
type Diff struct {
	Top      inode.Ino    // a directory that both sides have
	From, To inode.SnapID // of one root, in either order

	Serial uint64      // of the next version
	Dirs   []DiffFrame // being listed
}

// DiffFrame is a directory on one side whose names below a place are still to be compared.
type DiffFrame struct {
	Dir   uint32
	Later bool // the side
	Bound uint64
}

// differ is one step of a Diff.
type differ struct {
	*Diff
	t            Snaps
	top          uint32
	early, later inode.SnapID
	more         func() bool
	report       func(Difference)
	mirrors      []Submirror // of both sides. What is in them is not compared
}

// StepDiff goes on with a diff, and asks more after each small piece of work. Neither function may change the state.
func (t Snaps) StepDiff(of *Diff, more func() bool, report func(Difference)) (done bool, code status.Code) {
	d := differ{of, t, uint32(of.Top), min(of.From, of.To), max(of.From, of.To), more, report, nil}
	d.mirrors = slices.Concat(t.Submirrors(d.later, of.Top), t.Submirrors(d.early, of.Top))
	d.mirrors = slices.DeleteFunc(d.mirrors, func(m Submirror) bool { return m.Root == of.Top }) // see CheckCopyable
	early, later := t.s.snaps.find(d.early), t.s.snaps.find(d.later)
	switch {
	case early == nil || later == nil && d.later != Living:
		return false, status.NotFound
	case later != nil && later.Root != early.Root:
		return false, status.CrossDevice
	case !t.under(d.early, d.top, uint32(early.Root)) || !t.under(d.later, d.top, uint32(early.Root)):
		return false, status.Stale
	case !d.listDirs():
		return false, status.OK
	}
	for serial, version := range t.s.nodes.ascendAll(t.s.snaps.lists(early.Root, d.early, d.later), d.Serial) {
		d.Serial = serial + 1
		if v := t.at(version); v.has(d.early) && !v.has(d.later) && d.has(d.early, v.origin) && d.has(d.later, v.origin) {
			d.compare(v.origin)
		}
		if !more() || !d.listDirs() {
			return false, status.OK
		}
	}
	d.compareMirrors()
	return true, status.OK
}

// compareMirrors reports each Submirror as replaced, unless both sides show the same snapshot of it.
func (d *differ) compareMirrors() {
	for i, m := range d.mirrors {
		root, first := uint32(m.Root), slices.IndexFunc(d.mirrors, func(other Submirror) bool { return other.Root == m.Root })
		if i == first && (m.In == d.early || m.Shown > d.early) && d.has(d.early, root) && d.has(d.later, root) {
			d.emit(Removed, root, d.namesOf(d.early, root)[0], dirName{}, false)
			d.emit(Added, root, dirName{}, d.namesOf(d.later, root)[0], false)
		}
	}
}

func (d *differ) isMirror(slot uint32) bool {
	return slices.ContainsFunc(d.mirrors, func(m Submirror) bool { return uint32(m.Root) == slot })
}

// inMirror reports whether a directory is in a Submirror, or its root.
func (d *differ) inMirror(id inode.SnapID, dir uint32) bool {
	return slices.ContainsFunc(d.mirrors, func(m Submirror) bool { return d.t.under(id, dir, uint32(m.Root)) })
}

func (d *differ) has(id inode.SnapID, slot uint32) bool { return d.t.under(id, slot, d.top) }

// between returns the versions of an inode that have the entries which differ.
func (d *differ) between(slot uint32) layers {
	return slices.DeleteFunc(d.t.layersAt(d.early, slot), func(r record) bool { return r.to >= d.later })
}

// dirName is a name in a directory.
type dirName struct {
	dir  uint32
	name string
}

func (d *differ) describe(id inode.SnapID, slot uint32, at dirName) DiffName {
	number := func(slot uint32) inode.Ino {
		if id == Living || slot == 0 {
			return d.t.s.numberOf(slot)
		}
		return inode.Ino(slot).In(id)
	}
	return DiffName{number(slot), number(at.dir), path.Join(d.t.pathFrom(id, d.top, at.dir), at.name)}
}

// emit reports a difference between the names of an inode on the early side and on the later one. One may be zero.
func (d *differ) emit(what DiffKind, slot uint32, early, later dirName, data bool) {
	hidesOld, hidesNew := what == Added || d.inMirror(d.early, early.dir), what == Removed || d.inMirror(d.later, later.dir)
	switch {
	case hidesOld && hidesNew, what == Changed && (hidesOld || hidesNew || d.isMirror(slot)):
		return
	case hidesOld:
		what = Added
	case hidesNew:
		what = Removed
	}
	x := Difference{What: what, Data: data}
	if what != Added {
		x.Old = d.describe(d.early, slot, early)
	}
	if what != Removed {
		x.New = d.describe(d.later, slot, later)
	}
	x.Kind = d.t.s.inodes.at(d.t.s.readable(max(x.Old.Ino, x.New.Ino))).kind()
	if d.From > d.To {
		if x.Old, x.New = x.New, x.Old; what == Added || what == Removed {
			x.What = Added + Removed - what
		}
	}
	d.report(x)
}

// namesOf lists the names that an inode has below the top.
func (d *differ) namesOf(id inode.SnapID, slot uint32) (list []dirName) {
	if slot == d.top {
		return []dirName{{0, "."}}
	}
	d.t.eachPosition(d.t.recordAt(id, slot), func(p position) bool {
		if d.has(id, p.dir) {
			list = append(list, dirName{p.dir, d.t.nameAt(id, p)})
		}
		return true
	})
	return list
}

// compare reports on an inode that has different records on the two sides.
func (d *differ) compare(slot uint32) {
	s, versions := d.t.s, d.between(slot)
	early, later := versions[0].inode, d.t.recordAt(d.later, slot).inode
	a, b := s.inodes.at(early), s.inodes.at(later)
	data := a.kind() == inode.File && (a.size != b.size || slices.ContainsFunc(versions, func(r record) bool {
		return s.entriesOf(r.inode).count+d.t.at(r.version).holes.count > 0 || d.t.at(r.version).reach < beyond(a.size)
	}))
	changed := data || !s.sameAttributes(early, later)

	had, has, sides := d.namesOf(d.early, slot), d.namesOf(d.later, slot), map[dirName]int{}
	for _, name := range slices.Concat(had, has) {
		sides[name]++
	}
	lost := slices.DeleteFunc(had, func(name dirName) bool { return sides[name] == 2 })
	for _, name := range has {
		switch {
		case sides[name] == 2:
			if changed || a.ctime != b.ctime {
				d.emit(Changed, slot, name, name, data)
			}
		case len(lost) == 0:
			d.emit(Added, slot, dirName{}, name, false)
		default:
			if d.emit(Renamed, slot, lost[0], name, false); changed {
				d.emit(Changed, slot, lost[0], name, data)
			}
			lost = lost[1:]
		}
	}
	for _, name := range lost {
		d.emit(Removed, slot, name, dirName{}, false)
	}
	if a.kind() == inode.Dir {
		d.Dirs = append(d.Dirs, DiffFrame{slot, true, maxPlace + 1}, DiffFrame{slot, false, maxPlace + 1})
	}
}

// sameAttributes compares two inodes, but for size, atime and ctime.
func (s *State) sameAttributes(one, other uint32) bool {
	a, b := s.inodes.at(one), s.inodes.at(other)
	same := a.mode == b.mode && a.mtime == b.mtime && a.btime == b.btime && a.goal == b.goal &&
		s.traitsOf(a).shown() == s.traitsOf(b).shown() && s.xattrNames(one) == s.xattrNames(other)
	s.xattrsOf(one, func(x uint32, name []byte) bool {
		value, has := s.xattr(other, string(name))
		same = same && has && bytes.Equal(value, s.blobs.get(s.xattrs.at(x).value, int(s.xattrs.at(x).size)))
		return same
	})
	return same
}

// listDirs works on Dirs, and reports whether the step may go on after them.
func (d *differ) listDirs() bool {
	for len(d.Dirs) > 0 {
		if d.listDir(); !d.more() {
			return false
		}
	}
	return true
}

// listDir works on the last of Dirs, until that is finished or has another behind it, or the step ends.
func (d *differ) listDir() {
	s, f := d.t.s, &d.Dirs[len(d.Dirs)-1]
	own, other, what := d.early, d.later, Removed
	if f.Later {
		own, other, what = other, own, Added
	}
	for place, edge := range d.candidates(*f, own, other) {
		f.Bound = place
		child := s.edges.at(edge).child
		if r := d.t.recordAt(own, child); edge != 0 && (r.has(other) || !d.has(other, child)) {
			name := dirName{f.Dir, string(s.nameOf(s.edges.at(edge)))}
			if d.emit(what, child, name, name, false); s.inodes.at(r.inode).kind() == inode.Dir {
				d.Dirs = append(d.Dirs, DiffFrame{child, f.Later, maxPlace + 1})
				return
			}
		}
		if !d.more() {
			return
		}
	}
	d.Dirs = d.Dirs[:len(d.Dirs)-1]
}

// candidates yields the places of a directory at which the other side differs, each with its edge or 0.
func (d *differ) candidates(f DiffFrame, own, other inode.SnapID) iter.Seq2[uint64, uint32] {
	return func(yield func(uint64, uint32) bool) {
		t := d.t
		if !d.has(own, f.Dir) || t.s.inodes.at(t.recordAt(own, f.Dir).inode).kind() != inode.Dir {
			return
		}
		var changed layers
		all, common := t.layersAt(own, f.Dir), uint64(0) // both sides know the places below common
		if d.has(other, f.Dir) {
			if changed = d.between(f.Dir); len(changed) == 0 {
				return
			}
			common = t.at(changed[0].version).reach
		}
		for place, edge := range all.names(t, f.Bound) {
			if place < common {
				break
			}
			if !yield(place, edge) {
				return
			}
		}
		for place := range changed.names(t, f.Bound) {
			if !yield(place, all.entry(t, place)) {
				return
			}
		}
	}
}
