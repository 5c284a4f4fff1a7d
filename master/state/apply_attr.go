package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

const allSets = inode.SetTrash<<1 - 1

// check finds what is wrong with a SetAttr, and the inode.
func (o *SetAttr) check(s *State) (uint32, status.Code) {
	slot := s.slotOf(o.Ino)
	switch {
	case slot == 0:
		return 0, status.NotFound
	case o.Valid&^allSets != 0:
		return 0, status.Invalid
	case o.Valid&inode.SetGoal != 0 && (o.Goal < inode.GoalMin || o.Goal > inode.GoalMax):
		return 0, status.Invalid
	case !s.extra(slot).MaySet(o.Valid):
		return 0, status.Perm
	case o.Valid&inode.SetSize == 0:
		return slot, status.OK
	}
	if _, code := s.fileOf(o.Ino); code != status.OK {
		return 0, code
	}
	if o.Size > inode.SizeMax {
		return 0, status.TooBig
	}
	return slot, status.OK
}

func (o *SetAttr) apply(s *State, e *Entry, r *Result) {
	slot, code := s.slotOf(o.Ino), status.OK
	if slot, code = o.check(s); code != status.OK {
		r.Code = code
		return
	}
	r.Ino = o.Ino
	a := s.common(slot)
	a.Set(o.Valid, &inode.Attr{Mode: o.Mode, Uid: o.Uid, Gid: o.Gid, Atime: o.Atime, Mtime: o.Mtime}, e.moment(o.Time))
	s.setCommon(slot, &a)
	if o.Valid&inode.SetMode != 0 {
		s.chmodACL(slot)
	}
	if o.Valid&inode.SetSize != 0 {
		s.altered(slot)
		old := s.weigh(slot)
		// A writer may have bytes behind the new size that it has not committed:
		// what is leased is cut even where the size known here grows.
		cut := o.Size <= s.inodes.at(slot).size || s.leasedAt(slot, o.Size)
		s.setSize(slot, o.Size)
		s.freeChunksFrom(slot, beyond(o.Size), r)
		if cut {
			s.clip(slot, o.Size)
		}
		s.reweigh(slot, old)
	}
	if o.Valid&inode.SetGoal != 0 {
		s.setGoal(slot, o.Goal, r)
	}
	if o.Valid&inode.SetTrash != 0 {
		s.setTrash(slot, o.Trash)
	}
	if o.Valid != inode.SetAtime|inode.SetCtime { // else the file was only read
		s.mounts.outages.noteChange(slot)
	}
	s.touch(slot)
	s.follow(slot)
}

// setGoal changes the class of one inode and tells which chunks it concerns.
func (s *State) setGoal(slot uint32, goal uint8, r *Result) bool {
	n := s.inodes.mut(slot)
	if n.goal == goal {
		return false
	}
	SnapsOf(s).save(slot)
	if dir := s.above(slot); dir != 0 {
		w := s.weigh(slot)
		after := w.under(s, slot, goal)
		s.lift(dir, goal, &after)
		s.sink(dir, n.goal, &w)
		if s.owned(slot) {
			s.quotas.owners.change(s.traitsOf(n), goal, &after, &weightless)
			s.quotas.owners.change(s.traitsOf(n), n.goal, &weightless, &w)
		}
	}
	n.goal = goal
	if n.kind() == inode.File {
		SnapsOf(s).keepClass(slot)
		if !s.classes.get(goal).Defines(class.Archive) {
			ClassesOf(s).mark(slot, false, false)
		}
		t := s.chunkTree(n)
		s.nodes.ascend(&t, 0, maxIndex, func(_ uint64, c uint32) bool {
			r.Effects.Goal = append(r.Effects.Goal, s.goalSet(c))
			return true
		})
	}
	return true
}

func (o *SetMany) apply(s *State, e *Entry, r *Result) {
	goal := o.Valid&inode.SetGoal != 0
	if o.Valid&^(inode.SetGoal|inode.SetTrash) != 0 || goal && s.classes.get(o.Goal) == nil {
		r.Code = status.Invalid
		return
	}
	for _, ino := range o.Inos {
		slot := s.slotOf(ino)
		if slot == 0 {
			continue
		}
		hit := goal && s.setGoal(slot, o.Goal, r)
		if o.Valid&inode.SetTrash != 0 && s.setTrash(slot, o.Trash) {
			hit = true
		}
		if hit {
			s.changed(slot, e.Time)
			s.Trash().follow(slot)
			r.Count++
		}
	}
}

func (o *SetXattr) apply(s *State, e *Entry, r *Result) {
	slot := s.slotOf(o.Ino)
	if slot == 0 {
		r.Code = status.NotFound
		return
	}
	a := s.common(slot)
	_, has := s.xattr(slot, o.Name)
	keep, code := a.SetXattr(o.Name, o.Value, o.Flags, o.Kill, has, s.xattrNames(slot))
	if r.Code = code; code != status.OK {
		return
	}
	s.setCommon(slot, &a)
	if keep {
		s.setXattr(slot, o.Name, o.Value)
	} else {
		s.removeXattr(slot, o.Name)
	}
	s.changed(slot, e.Time)
	s.follow(slot)
	r.Ino = o.Ino
}

func (o *RemoveXattr) apply(s *State, e *Entry, r *Result) {
	slot := s.slotOf(o.Ino)
	if slot == 0 {
		r.Code = status.NotFound
		return
	}
	if r.Code = inode.CheckXattr(o.Name); r.Code != status.OK {
		return
	}
	if !s.extra(slot).MaySetXattr() {
		r.Code = status.Perm
		return
	}
	if s.removeXattr(slot, o.Name) {
		s.changed(slot, e.Time)
		s.follow(slot)
	} else if !inode.IsACL(o.Name) {
		r.Code = status.NoAttr
		return
	}
	r.Ino = o.Ino
}
