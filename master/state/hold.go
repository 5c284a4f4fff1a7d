package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// OpHold is the code of Hold.
const OpHold OpCode = 350

// Hold makes the entry's session a holder of an orphan or of a removed file in the trash, as if that had been open there
// when it lost its last name. It passes over other inodes. Result: Ino.
type Hold struct{ Ino inode.Ino }

// Code is OpHold.
func (*Hold) Code() OpCode { return OpHold }

// Fields encodes and decodes.
func (o *Hold) Fields(c *codec.Codec) { codec.Uint(c, &o.Ino) }

func (o *Hold) String() string { return fmt.Sprintf("HOLD(%d)", o.Ino) }

func (o *Hold) apply(s *State, e *Entry, r *Result) {
	slot, t := s.slotOf(o.Ino), s.Trash()
	if slot == 0 || s.session(e.Session) == nil {
		r.Code = status.Stale
		return
	}
	r.Ino = o.Ino
	if len(s.orphans[slot]) == 0 {
		if x := t.entryOf(slot); x == 0 || t.at(x).role != RemovedFile {
			return
		}
		s.inodes.mut(slot).flags |= nameless
		ClassesOf(s).restate(slot)
		s.touch(slot)
	}
	s.orphans[slot] = s.holding(slot, []uint64{e.Session})
}
