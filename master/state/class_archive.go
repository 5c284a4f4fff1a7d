package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// Two marks say where a file stands with the archive: the flag archived of its inodeRec, and the bit recalled of its
// traits. A recalled file was taken out of the archive by hand, which has set its ctime: that counts for its age, too,
// or it would be archived again at once. Only files of named classes have the marks, and none has both.

// ArchiveAction is what an Archive does. The numbers are on disk: append only.
type ArchiveAction uint8

// The actions.
const (
	ArchiveByAge ArchiveAction = iota // archive what is old enough; of a reversible class, return what is not
	ArchiveSet
	ArchiveClear
)

// Archive moves files between the states keep and archive. It passes over those that no longer exist, that are in the
// trash, and whose class has no such state. Only ArchiveClear changes attributes: the ctime. Result: Count.
type Archive struct {
	Inos   []inode.Ino
	Action ArchiveAction
}

// Code is OpArchive.
func (*Archive) Code() OpCode { return OpArchive }

// Fields encodes and decodes.
func (o *Archive) Fields(c *codec.Codec) {
	inoFields(c, &o.Inos)
	c.U8((*uint8)(&o.Action))
}

func (o *Archive) String() string { return fmt.Sprintf("ARCHCHG(%s,%d)", list(o.Inos), o.Action) }

func (o *Archive) apply(s *State, e *Entry, r *Result) {
	c := ClassesOf(s)
	for _, ino := range o.Inos {
		slot := s.slotOf(ino)
		if slot == 0 || !c.archiveChanges(slot, o.Action, e.Time) {
			continue
		}
		c.protectSnaps(slot, o.Action == ArchiveByAge)
		c.mark(slot, s.inodes.at(slot).flags&archived == 0, o.Action == ArchiveClear)
		if o.Action == ArchiveClear {
			s.changed(slot, e.Time)
		}
		r.Count++
	}
}

// ArchiveChanges reports whether an Archive would change an inode at a time.
func (c Classes) ArchiveChanges(ino inode.Ino, action ArchiveAction, now int64) bool {
	slot := c.s.slotOf(ino)
	return slot != 0 && c.archiveChanges(slot, action, now)
}

func (c Classes) archiveChanges(slot uint32, action ArchiveAction, now int64) bool {
	n := c.s.inodes.at(slot)
	if n.goal < FirstNamedClass || n.kind() != inode.File || !c.s.owned(slot) {
		return false
	}
	k, is := c.of(slot), n.flags&archived != 0
	switch {
	case !k.Defines(class.Archive):
		return false
	case action != ArchiveByAge:
		return action == ArchiveSet && !is || action == ArchiveClear && is
	case is:
		return k.Reversible && !c.old(n, k, now)
	}
	return n.size >= k.ArchiveMinSize && c.old(n, k, now)
}

// old reports whether a file has the age at which its class archives.
func (c Classes) old(n *inodeRec, k *StorageClass, now int64) bool {
	by, before := k.ArchiveBy, now-int64(k.ArchiveAfter)*nanos
	if c.s.traitsOf(n).high&recalled != 0 {
		by |= ByCtime
	}
	return (by&ByMtime == 0 || n.mtime <= before) && (by&ByCtime == 0 || n.ctime <= before) &&
		(by&ByAtime == 0 || n.atime <= before)
}

// protectSnaps is for a file that is about to enter or leave the archive. If it survives fewer losses then, its snapshots
// keep their state. Only those that have the file as it is age with it: a user can make a file old by its times.
func (c Classes) protectSnaps(slot uint32, byAge bool) {
	t, k := SnapsOf(c.s), c.of(slot)
	from, to := k.Policy(class.Keep), k.Policy(class.Archive)
	if c.s.inodes.at(slot).flags&archived != 0 {
		from, to = to, from
	}
	if !t.Upgraded() || to.Goal() >= from.Goal() {
		return
	}
	if !byAge {
		t.save(slot)
	}
	t.keepClass(slot)
}

// mark sets both marks of a file.
func (c Classes) mark(slot uint32, isArchived, isRecalled bool) {
	s := c.s
	n := s.inodes.at(slot)
	t := *s.traitsOf(n)
	if t.high &^= recalled; isRecalled {
		t.high |= recalled
	}
	was := n.flags&archived != 0
	s.setTraits(slot, t)
	if was != isArchived {
		s.inodes.mut(slot).flags ^= archived
		c.restate(slot)
	}
}

// written takes a file whose bytes change out of the archive.
func (c Classes) written(slot uint32) {
	if c.s.inodes.at(slot).flags&archived != 0 {
		c.protectSnaps(slot, false)
		c.mark(slot, false, false)
	}
}

// DueFrom lists the files that ArchiveByAge would change at a time, but for those that are being written. It begins at
// place at of the table of inodes, and ends when it has looked at about work inodes and chunks, or found most files. It
// tells where to go on; 0: that was the end.
func (c Classes) DueFrom(at uint32, work, most int, now int64) (due []inode.Ino, next uint32) {
	s := c.s
	for slot := max(at, 1); slot < s.inodes.n; slot++ {
		if work <= 0 || len(due) == most {
			return due, slot
		}
		if work--; !c.archiveChanges(slot, ArchiveByAge, now) {
			continue
		}
		t := s.chunkTree(s.inodes.at(slot))
		if s.nodes.ascend(&t, 0, maxIndex, func(_ uint64, k uint32) bool { work--; return s.leaseOf(k) == 0 }) {
			due = append(due, s.numberOf(slot))
		}
	}
	return due, 0
}

// archiveMarks checks that only files of named classes have the marks of the archive, and none both.
func (c *checker) archiveMarks() error {
	for slot := uint32(1); slot < c.s.inodes.n; slot++ {
		n := c.s.inodes.at(slot)
		if n.mode == 0 {
			continue
		}
		is, was := n.flags&archived != 0, c.s.traitsOf(n).high&recalled != 0
		if is && was || (is || was) && (n.kind() != inode.File || n.goal < FirstNamedClass) {
			return fmt.Errorf("inode %s of class %d: archived is %v, recalled %v", n.number(slot), n.goal, is, was)
		}
	}
	return nil
}
