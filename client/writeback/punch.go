package writeback

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The replicas of a coded chunk are an overlay: the stripe shows wherever they have a hole. So zeros become a hole only
// where the stripe has no visible bytes. The master hides the whole units first, and the rest is written as data.
//
// That is decided when an extent is about to be sent, and again when it is sent once more: the chunk may have been
// coded between two leases.

// zeroUnit is the data of all extents of kind padding. It is never written to.
var zeroUnit [stripe.Unit]byte

// keptStripe returns the stripe of a location that the master has sent for the chunk. It never shows more than the
// chunk has shown before.
func (w *Chunk) keptStripe(loc *wire.ChunkLoc) *wire.Stripe {
	if loc.Stripe == nil {
		return nil
	}
	s := *loc.Stripe
	s.Valid = min(s.Valid, loc.Valid)
	if old := w.loc.Stripe; old != nil && w.loc.Chunk == loc.Chunk && sharePart(old, &s) {
		s.Valid = min(s.Valid, old.Valid)
		s.Hidden = union(s.Hidden, old.Hidden)
	}
	return &s
}

// sharePart reports whether two stripes are the same, of which some parts may have been rebuilt.
func sharePart(a, b *wire.Stripe) bool {
	for i := range min(len(a.Parts), len(b.Parts)) {
		if a.Parts[i].Chunk == b.Parts[i].Chunk {
			return true
		}
	}
	return false
}

func union(a, b stripe.Hidden) stripe.Hidden {
	if len(a) < len(b) {
		a, b = b, a
	}
	a = slices.Clone(a)
	for i, bits := range b {
		a[i] |= bits
	}
	return a
}

// cutStripe follows a truncation. Readers may have the old Stripe, which is not changed.
func (w *Chunk) cutStripe(keep uint32) {
	if old := w.loc.Stripe; old != nil && keep < old.Valid {
		s := *old
		s.Valid = keep
		w.loc.Stripe = &s
	}
}

// uncovers reports whether an extent would make a hole through which bytes of the stripe show.
func (w *Chunk) uncovers(e *Extent) bool {
	s := w.loc.Stripe
	if s == nil || e.What() == wire.WriteData {
		return false
	}
	for range stripe.Hidden(s.Hidden).Visible(e.Off, min(e.end(), s.Valid)) {
		return true
	}
	return false
}

// hide prepares the extents of a list that are about to be sent. It returns the Hide that one of them needs first, or
// Rest.
func (w *Chunk) hide(list *[]*Extent) Step {
	if w.loc.Stripe == nil {
		return Step{}
	}
	for i := 0; i < len(*list); i++ {
		e := (*list)[i]
		if e.state == dirty && !e.ready || !w.uncovers(e) {
			continue
		}
		if pieces := padEdges(e, w.loc.Stripe); pieces != nil {
			*list = slices.Replace(*list, i, i+1, pieces...)
			for _, p := range pieces {
				if p.state != dirty {
					w.heavy += int64(len(p.Data))
				}
			}
			i--
			continue
		}
		end := min(e.end(), w.loc.Stripe.Valid)
		return Step{Do: Hide, Round: w.round, Request: &wire.Hide{
			Ino: w.f.ino, Index: w.index, Chunk: w.loc.Chunk,
			From: e.Off / stripe.Unit, To: (end + stripe.Unit - 1) / stripe.Unit,
		}}
	}
	return Step{}
}

// padEdges splits an extent of zeros that begins below s.Valid. Where it covers only some of the visible bytes of a
// unit it becomes padding. nil: it has no such edge.
func padEdges(e *Extent, s *wire.Stripe) (pieces []*Extent) {
	hidden, from, to := stripe.Hidden(s.Hidden), e.Off, e.end()
	if from%stripe.Unit != 0 && !hidden.Has(from/stripe.Unit) {
		from = min(from-from%stripe.Unit+stripe.Unit, to, s.Valid)
	}
	if to < s.Valid && !hidden.Has(to/stripe.Unit) {
		to = max(to-to%stripe.Unit, from)
	}
	if from == e.Off && to == e.end() {
		return nil
	}
	add := func(off, end uint32, k kind) {
		if off == end {
			return
		}
		p := *e
		p.Off, p.Len, p.kind = off, end-off, k
		if k == padding {
			p.Data = zeroUnit[:p.Len]
		}
		pieces = append(pieces, &p)
	}
	add(e.Off, from, padding)
	add(from, to, e.kind)
	add(to, e.end(), padding)
	return pieces
}

// Hid takes the master's answer to a Hide.
func (w *Chunk) Hid(now int64, s *Step, err error) {
	r := &w.recovery
	if !w.current(s) {
		return
	}
	if err == nil {
		m, hidden := s.Request.(*wire.Hide), *w.loc.Stripe
		hidden.Hidden = stripe.Hidden(hidden.Hidden).With(m.From, m.To)
		w.loc.Stripe, w.hiding = &hidden, asking{}
		return
	}
	w.hiding = asking{cmp.Or(w.hiding.since, now), min(max(2*w.hiding.wait, PauseMin), PauseMax)}
	late := now-w.hiding.since > w.f.cfg.Patience
	switch code := status.CodeOf(err); {
	case code == status.Stale, code == status.NotFound:
		w.f.say(Bury)
		return
	case !late && (code == status.NoLease || code == status.NoChunk):
		w.askAnew()
	case !late && (silent(err) || code == status.Again || code == status.Busy):
	default:
		w.hiding = asking{}
		w.fail(err)
		return
	}
	r.pause, r.why, r.err = w.hiding.wait, "waiting to punch a hole into a stripe", err
}

// current reports whether the lease under which a step began is still held.
func (w *Chunk) current(s *Step) bool { return s.Round == w.round && w.Holds() }
