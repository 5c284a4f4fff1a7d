package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// The flags that users set (inode.Extra) are among what inodes share: they take no memory where there are none.
// They lie above the high bits of the generation (outages.go).

const (
	extraShift = 24
	belowExtra = 1<<extraShift - 1
	recalled   = 1 << (extraShift - 1) // a mark of the archive (class_archive.go)
	genHigh    = recalled - 1
)

func (t *traits) extra() inode.Extra     { return inode.Extra(t.high >> extraShift) }
func (t *traits) setExtra(e inode.Extra) { t.high = t.high&belowExtra | uint32(e)<<extraShift }

// genAbove gives the bits of the generation above the low 32.
func (t *traits) genAbove() uint64 { return uint64(t.high & genHigh) }

// raiseGen counts on where the low 32 bits have run over.
func (t *traits) raiseGen() { t.high = t.high&^genHigh | (t.high+1)&genHigh }

// Extra gives the flags of an inode, none for one that does not exist.
func (s *State) Extra(ino inode.Ino) inode.Extra {
	if slot := s.readable(ino); slot != 0 {
		return s.extra(slot)
	}
	return 0
}

func (s *State) extra(slot uint32) inode.Extra { return s.traitsOf(s.inodes.at(slot)).extra() }

// Exclusive says whether the flags leave a mount anything to do with an inode that it has for itself. What
// they forbid it would learn too late: versions that know no flags do not look for them.
func (s *State) Exclusive(ino inode.Ino) bool {
	slot := s.slotOf(ino)
	if slot == 0 {
		return true
	}
	e := s.extra(slot)
	return e.MayWrite() && (s.inodes.at(slot).kind() != inode.Dir || e.MayTake())
}

// setExtra gives an inode other flags; false: it had them.
func (s *State) setExtra(slot uint32, e inode.Extra) bool {
	t := *s.traitsOf(s.inodes.at(slot))
	if t.extra() == e {
		return false
	}
	t.setExtra(e)
	s.setTraits(slot, t)
	return true
}

// altered notes that bytes or names change: they are not those that a snapshot has made, or that were archived.
func (s *State) altered(slot uint32) {
	ClassesOf(s).written(slot)
	s.mounts.outages.note(inodeChange{slot: slot, written: true})
	if e := s.extra(slot); e&inode.Snapshot != 0 {
		s.setExtra(slot, e&^inode.Snapshot)
	}
}

// SetExtra sets and clears flags of inodes. Those that no longer exist are passed over. Result: Count.
type SetExtra struct {
	Inos  []inode.Ino
	Set   inode.Extra
	Clear inode.Extra // what is in both is set
}

// Code is OpSetExtra.
func (*SetExtra) Code() OpCode { return OpSetExtra }

// Fields encodes and decodes.
func (o *SetExtra) Fields(c *codec.Codec) {
	inoFields(c, &o.Inos)
	c.U8((*uint8)(&o.Set))
	c.U8((*uint8)(&o.Clear))
}

func (o *SetExtra) String() string {
	return fmt.Sprintf("SETEATTR(%s,0x%02x,0x%02x)", list(o.Inos), uint8(o.Set), uint8(o.Clear))
}

func (o *SetExtra) apply(s *State, e *Entry, r *Result) {
	for _, ino := range o.Inos {
		slot := s.slotOf(ino)
		if slot == 0 {
			continue
		}
		if s.setExtra(slot, s.extra(slot).Change(o.Set, o.Clear, s.inodes.at(slot).kind())) {
			s.changed(slot, e.Time)
			s.Trash().follow(slot)
			r.Count++
		}
	}
}

// permitted says whether the flags allow a Rename.
func (p *renaming) permitted(s *State, exchange bool) bool {
	from, to := s.extra(p.fromDir), s.extra(p.toDir)
	switch {
	case !from.MayTake() || !s.extra(p.moved).MayMove():
		return false
	case p.to == 0:
		return to.MayAdd()
	case exchange:
		return to.MayTake() && s.extra(p.gone).MayMove()
	}
	return to.MayTake() && s.extra(p.gone).MayGo()
}

// permitted is OK, or what a Remove is refused with.
func (o *Remove) permitted(s *State, dir, child uint32) status.Code {
	if !s.extra(dir).MayTake() || !s.extra(child).MayGo() {
		return status.Perm
	}
	return status.OK
}
