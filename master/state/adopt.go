package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// AdoptSuccessor replaces a chunk that has Version by what a lost history has made of it: the reserved chunk Whole or,
// if that is 0, a stripe. The chunk is freed, and any lease on it ends. With Ino only one place of that file changes,
// and the others keep the chunk; with Overlay, too, the stripe stays below Whole. Result: Ino, Chunks.
type AdoptSuccessor struct {
	Chunk   chunk.ID
	Version chunk.Version
	Ino     inode.Ino
	Index   uint32
	Whole   chunk.ID
	Overlay bool
	NewStripe
}

// Code is OpAdoptSuccessor.
func (*AdoptSuccessor) Code() OpCode { return OpAdoptSuccessor }

// Fields encodes and decodes.
func (o *AdoptSuccessor) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Whole)
	c.Bool(&o.Overlay)
	o.fields(c)
}

func (o *AdoptSuccessor) String() string {
	return fmt.Sprintf("SUCCESSOR(%s,%d,%d,%d,%s,%s,%d,%d,%v)",
		o.Chunk, o.Version, o.Ino, o.Index, o.Whole, flags("o", o.Overlay), o.K, o.Length, o.Parts)
}

// check finds what is wrong, the slot of the chunk or of its one place, and those of the reserved chunks.
func (o *AdoptSuccessor) check(t Stripes) (at uint32, reserved []uint32, code status.Code) {
	s := t.s
	if at = s.chunkOf(o.Chunk); at == 0 {
		return 0, nil, status.NoChunk
	}
	if s.versionOf(at) != uint32(o.Version) {
		return 0, nil, status.StaleVersion
	}
	if o.Ino != 0 {
		file, code := s.fileOf(o.Ino)
		if code != status.OK {
			return 0, nil, code
		}
		tree, of := s.chunkTree(s.inodes.at(file)), at
		if at = s.nodes.get(&tree, uint64(o.Index)); at == 0 || s.chunkFor(at) != of {
			return 0, nil, status.NoChunk
		}
	}
	if o.Overlay && (o.Ino == 0 || o.Whole == 0 || t.find(s.chunkFor(at)) == 0) {
		return 0, nil, status.Invalid
	}
	reserved, code = t.checkSuccessor(o.Whole, &o.NewStripe)
	return at, reserved, code
}

// checkSuccessor finds the slot of the reserved chunk whole or, if that is 0, those of the parts of a stripe.
func (t Stripes) checkSuccessor(whole chunk.ID, n *NewStripe) ([]uint32, status.Code) {
	if whole != 0 {
		return t.reservedSlots(whole)
	}
	return n.check(t)
}

// takeSuccessor makes a chunk, which is in no file yet, of what checkSuccessor has found.
func (t Stripes) takeSuccessor(whole chunk.ID, n *NewStripe, reserved []uint32) uint32 {
	if t.take(reserved...); whole != 0 {
		return reserved[0]
	}
	to := t.freshChunk()
	t.mut(t.add(to, n, reserved)).state |= stripeBare
	return to
}

func (o *AdoptSuccessor) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	at, reserved, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	p := s.lookAt(at)
	old := s.weigh(p.owner)
	if s.leaseOf(at) != 0 {
		s.unlease(at)
	}
	to := t.takeSuccessor(o.Whole, &o.NewStripe, reserved)
	if o.Overlay {
		t.clone(s.chunkFor(at), to)
		t.mut(t.find(to)).state &^= stripeBare
	}
	if o.Ino == 0 {
		t.freeCopies(at, r)
		t.drop(at, r)
		t.renumber(at, to)
	} else {
		s.freeOne(at, r)
		s.put(to, p)
		s.addChunk(to)
		s.head.chunks++
	}
	s.reweigh(p.owner, old)
	t.tell(to, r)
}
