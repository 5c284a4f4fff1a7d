package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// Punch takes a chunk without a lease from the file that State.Chunk names, which has zeros there. Substitute is its
// successor. Result: Ino.
type Punch struct{ Chunk chunk.ID }

// Code is OpPunch.
func (*Punch) Code() OpCode { return OpPunch }

// Fields encodes and decodes.
func (o *Punch) Fields(c *codec.Codec) { codec.Uint(c, &o.Chunk) }

func (o *Punch) String() string { return fmt.Sprintf("PUNCH(%s)", o.Chunk) }

func (o *Punch) apply(s *State, e *Entry, r *Result) {
	c := s.chunkOf(o.Chunk)
	switch {
	case c == 0:
		r.Code = status.NoChunk
		return
	case s.leaseOf(c) != 0:
		r.Code = status.Busy
		return
	}
	owner := s.chunks.at(c).owner
	old := s.weigh(owner)
	s.freeOne(c, r)
	s.reweigh(owner, old)
	r.Ino = s.modified(owner, e.Time).number(owner)
}
