package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// OpWhiteout needs the feature Release6.
const OpWhiteout OpCode = 380

// Whiteout is a ReplaceBy that leaves a character device 0:0 under the old name, or else changes nothing. The device
// belongs to By.Uid and Gid. Flags lacks RenameWhiteout.
type Whiteout struct {
	ReplaceBy
	Gid uint32
}

// Code is OpWhiteout.
func (*Whiteout) Code() OpCode { return OpWhiteout }

// Fields encodes and decodes.
func (o *Whiteout) Fields(c *codec.Codec) {
	o.ReplaceBy.Fields(c)
	c.U32(&o.Gid)
}

func (o *Whiteout) String() string { return fmt.Sprintf("WHITEOUT(%s,%d)", &o.ReplaceBy, o.Gid) }

// check finds what would keep the device from being made after the rename.
func (o *Whiteout) check(s *State) status.Code {
	switch _, dir, code := s.newNameIn(o.Parent, o.Name); {
	case o.Flags&RenameExchange != 0:
		return status.Invalid
	case code != status.OK:
		return code
	case !s.extra(dir).MayAdd():
		return status.Perm
	case s.dirs.at(s.inodes.at(dir).ext).next >= maxPlace: // the new name may take a place, too
		return status.NoSpace
	}
	return status.OK
}

func (o *Whiteout) apply(s *State, e *Entry, r *Result) {
	if r.Code = o.check(s); r.Code != status.OK {
		return
	}
	if o.ReplaceBy.apply(s, e, r); r.Code == status.OK && r.Ino != r.Gone { // two names of one inode both stay
		device := Make{Parent: o.Parent, Name: o.Name, What: inode.CharDev, Uid: o.By.Uid, Gid: o.Gid, Time: o.Time}
		device.apply(s, e, &Result{})
	}
}
