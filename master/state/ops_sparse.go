package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// A chunk counts as filled to the end of its file until a mount reports otherwise. That report comes a second late at
// best, and in between a quota would seem used up. These two ops note at once what is known to be a hole.

// SparseLease is a Lease whose new chunks have no filled pages where they lie within the file. The mount must report
// what it fills.
type SparseLease struct{ Lease }

// Code is OpSparseLease.
func (*SparseLease) Code() OpCode { return OpSparseLease }

func (o *SparseLease) String() string { return fmt.Sprintf("SPARSE(%s)", &o.Lease) }

func (o *SparseLease) apply(s *State, e *Entry, r *Result) {
	slot, code := o.check(s, e)
	if r.Code = code; code != status.OK {
		return
	}
	var holes []uint64
	t := s.chunkTree(s.inodes.at(slot))
	for i := uint64(o.First); i < min(uint64(o.First)+uint64(o.Count), beyond(s.inodes.at(slot).size)); i++ {
		if s.nodes.get(&t, i) == 0 {
			holes = append(holes, i)
		}
	}
	o.Lease.apply(s, e, r)
	old := s.weigh(slot)
	t = s.chunkTree(s.inodes.at(slot))
	for _, i := range holes {
		s.setFilled(s.nodes.get(&t, i), 0)
	}
	s.reweigh(slot, old)
}

// SparseSetAttr is a SetAttr after which the chunks at the old end of a file that has grown are filled no further.
type SparseSetAttr struct{ SetAttr }

// Code is OpSparseSetAttr.
func (*SparseSetAttr) Code() OpCode { return OpSparseSetAttr }

func (o *SparseSetAttr) String() string { return fmt.Sprintf("SPARSE(%s)", &o.SetAttr) }

func (o *SparseSetAttr) apply(s *State, e *Entry, r *Result) {
	slot, code := s.fileOf(o.Ino)
	if r.Code = code; code != status.OK {
		return
	}
	was := s.inodes.at(slot).size
	if o.SetAttr.apply(s, e, r); s.inodes.at(slot).size > was {
		noteHoleFrom(s, slot, was)
	}
}

// noteHoleFrom is for a file that has grown from the size was without a write.
func noteHoleFrom(s *State, slot uint32, was uint64) {
	old, t := s.weigh(slot), s.chunkTree(s.inodes.at(slot))
	s.nodes.ascend(&t, was/chunk.Size, maxIndex, func(index uint64, c uint32) bool {
		if _, partly := s.filledOf(c); !partly {
			s.setFilled(c, uint32((was-min(was, index*chunk.Size)+pageBytes-1)/pageBytes))
		}
		return true
	})
	s.reweigh(slot, old)
}
