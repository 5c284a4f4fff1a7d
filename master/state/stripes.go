package state

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/stripe"
	"github.com/varvefs/varve/status"
)

// Stripes is the part of a State that knows which chunks are erasure-coded.
type Stripes struct{ s *State }

// StripesOf returns that part.
func StripesOf(s *State) Stripes { return Stripes{s} }

// Stripe is the coded bytes of a chunk.
type Stripe struct {
	stripe.Geometry
	Chunk  chunk.ID      // that has it
	Length uint32        // bytes of the chunk that were coded
	Valid  uint32        // those from here on are not taken from the stripe
	Hidden stripe.Hidden // nor are these
	IDs    [stripe.MaxParts]chunk.ID
}

// List returns the numbers of the parts, in order.
func (t *Stripe) List() []chunk.ID { return t.IDs[:t.Parts()] }

// Of returns the stripe of a Coded chunk, or that of which id is a part. Valid is that of the file which has most of it.
func (t Stripes) Of(id chunk.ID) (Stripe, bool) { return Stripe{}, false }

// At returns the stripe of a Coded chunk as one file has it: Valid is at most that of k.
func (t Stripes) At(k *ChunkSlot) (Stripe, bool) { return Stripe{}, false }

// Extent returns how many bytes of a chunk the file has that has most of it, by its size and by Valid.
func (t Stripes) Extent(id chunk.ID) uint32 { return 0 }

// Count returns how many chunks are Coded, and how many parts there are.
func (t Stripes) Count() (coded, parts uint64) { return 0, 0 }

func (o *ReserveParts) apply(s *State, e *Entry, r *Result) { r.Code = status.Unsupported }
func (o *DropParts) apply(s *State, e *Entry, r *Result)    { r.Code = status.Unsupported }
func (o *SetStripe) apply(s *State, e *Entry, r *Result)    { r.Code = status.Unsupported }
func (o *SealStripe) apply(s *State, e *Entry, r *Result)   { r.Code = status.Unsupported }
func (o *ReplaceParts) apply(s *State, e *Entry, r *Result) { r.Code = status.Unsupported }
func (o *Unstripe) apply(s *State, e *Entry, r *Result)     { r.Code = status.Unsupported }
func (o *Hide) apply(s *State, e *Entry, r *Result)         { r.Code = status.Unsupported }
