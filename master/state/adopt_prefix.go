package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// OpAdoptPrefix needs the feature Release6.
const OpAdoptPrefix OpCode = 223

// AdoptPrefix is AdoptSuccessor for a successor that has only the first Valid bytes of a shared chunk. The places that
// count no more than those get it, also in snapshots, and the others keep the chunk. Result: Ino, Chunks.
type AdoptPrefix struct {
	Chunk   chunk.ID
	Version chunk.Version
	Valid   uint32
	Whole   chunk.ID
	NewStripe
}

// Code is OpAdoptPrefix.
func (*AdoptPrefix) Code() OpCode { return OpAdoptPrefix }

// Fields encodes and decodes.
func (o *AdoptPrefix) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
	c.U32(&o.Valid)
	codec.Uint(c, &o.Whole)
	o.fields(c)
}

func (o *AdoptPrefix) String() string {
	return fmt.Sprintf("PREFIX(%s,%d,%d,%s,%d,%d,%v)", o.Chunk, o.Version, o.Valid, o.Whole, o.K, o.Length, o.Parts)
}

// PrefixServes reports whether some file counts no more of a chunk than its first bytes.
func PrefixServes(s *State, id chunk.ID, bytes uint32) bool {
	slot := s.chunkOf(id)
	return slot != 0 && len(servedBy(s, slot, bytes)) > 0
}

// PrefixFits reports whether some file counts exactly the first bytes of a chunk.
func PrefixFits(s *State, id chunk.ID, bytes uint32) bool {
	slot := s.chunkOf(id)
	return slot != 0 && (bytes == 0 || len(servedBy(s, slot, bytes)) > len(servedBy(s, slot, bytes-1)))
}

// servedBy lists the slots of the places that count no more of a chunk than its first bytes.
func servedBy(s *State, of, bytes uint32) (slots []uint32) {
	look := func(slot uint32) bool {
		if p := s.lookAt(slot); min(p.valid, within(s.inodes.at(p.owner).size, p.index)) <= bytes {
			slots = append(slots, slot)
		}
		return true
	}
	look(of)
	s.eachAlias(of, look)
	return slots
}

// check finds what is wrong, the places that change, and the slots of the reserved chunks.
func (o *AdoptPrefix) check(t Stripes) (places []place, reserved []uint32, code status.Code) {
	of, code := t.resting(o.Chunk, o.Version)
	if code != status.OK {
		return nil, nil, code
	}
	for _, slot := range servedBy(t.s, of, o.Valid) {
		if t.s.copying.original(t.s, slot) != 0 { // the copy that is still to be made may count more
			return nil, nil, status.Busy
		}
		places = append(places, t.s.lookAt(slot))
	}
	if len(places) == 0 {
		return nil, nil, status.NoChunk
	}
	reserved, code = t.checkSuccessor(o.Whole, &o.NewStripe)
	return places, reserved, code
}

func (o *AdoptPrefix) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	places, reserved, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	to := t.takeSuccessor(o.Whole, &o.NewStripe, reserved)
	s.head.chunks++
	for i, p := range places {
		// The bytes stay the same, so a snapshot that reads them in the living file goes on doing so.
		tree := s.chunkTree(s.inodes.at(p.owner))
		s.freeChunk(s.nodes.get(&tree, uint64(p.index)), r)
		if i == 0 {
			s.put(to, p)
			s.replace(p, to)
		} else {
			s.replace(p, s.newAlias(to, p))
		}
	}
	t.tell(to, r)
}
