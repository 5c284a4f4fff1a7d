package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Substitute gives one place of a file what was salvaged of its chunk, which must be Chunk at Version, without a lease.
// All other places that have the chunk keep it. With neither Copies nor Stripe the place becomes a hole.
// If Ino is in a snapshot, the place changes in all that read it there (Snaps.Readers), and not in the living file.
// Result: Ino, and Chunks unless it is a hole.
type Substitute struct {
	Ino     inode.Ino
	Index   uint32
	Chunk   chunk.ID
	Version chunk.Version
	Copies  chunk.ID // a reserved chunk; 0: none
	Stripe  bool     // the stripe of Chunk stays, below the copies
}

// Code is OpSubstitute.
func (*Substitute) Code() OpCode { return OpSubstitute }

// Fields encodes and decodes.
func (o *Substitute) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
	codec.Uint(c, &o.Copies)
	c.Bool(&o.Stripe)
}

func (o *Substitute) String() string {
	return fmt.Sprintf("SUBSTITUTE(%d,%d,%s,%d,%s,%s)", o.Ino, o.Index, o.Chunk, o.Version, o.Copies, flags("s", o.Stripe))
}

// check finds what is wrong with a Substitute, and the file's slot for the chunk.
func (o *Substitute) check(t Stripes) (uint32, status.Code) {
	in, file, code := t.s.sourceFile(o.Ino)
	if code != status.OK {
		return 0, code
	}
	of, code := t.resting(o.Chunk, o.Version)
	if code != status.OK {
		return 0, code
	}
	at := in.chunkAt(file, uint64(o.Index))
	switch {
	case at == 0 || t.s.chunkFor(at) != of:
		code = status.NoChunk
	case o.Stripe && t.find(of) == 0:
		code = status.Invalid
	case o.Copies != 0:
		_, code = t.reservedSlots(o.Copies)
	}
	return at, code
}

func (o *Substitute) apply(s *State, e *Entry, r *Result) {
	t := StripesOf(s)
	at, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	snaps := SnapsOf(s)
	if o.Ino.ReadOnly() {
		snaps.keepChunk(at)
		at = side{s, o.Ino.Snap()}.chunkAt(uint32(o.Ino), uint64(o.Index))
	}
	p := s.lookAt(at)
	version := snaps.versionIn(p.owner)
	old, to := s.weigh(p.owner), o.newChunk(t, s.chunkFor(at))
	switch s.freeOne(at, r); {
	case to == 0 && version != 0:
		s.nodes.insert(&snaps.mut(version).holes, uint64(p.index), 1)
	case to == 0:
		s.modified(p.owner, e.Time)
	default:
		s.put(to, p)
		s.addChunk(to)
		s.head.chunks++
		t.tell(to, r)
	}
	if version == 0 {
		s.reweigh(p.owner, old)
	}
	r.Ino = o.Ino
}

// newChunk makes the substitute of a chunk, which is in no file yet; 0: a hole.
func (o *Substitute) newChunk(t Stripes, of uint32) (to uint32) {
	switch {
	case o.Copies != 0:
		to, _ = t.partAt(o.Copies)
		t.take(to)
	case o.Stripe:
		to = t.freshChunk()
	}
	if o.Stripe {
		t.clone(of, to)
		rec := t.mut(t.find(to))
		if rec.state &^= stripeBare; o.Copies == 0 {
			rec.state |= stripeBare
		}
	}
	return to
}
