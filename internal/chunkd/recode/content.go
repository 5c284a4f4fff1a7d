package recode

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/wire"
)

// content is the bytes of a chunk that an order works on: its replicas, if any, over its stripe, if any.
type content struct {
	cluster Cluster

	overlay *source // the plain replicas; without data if there are none
	valid   uint32  // the chunk's valid length
	covered unitSet // units whose valid bytes are all in the overlay

	stripe      *stripeReader // nil: no bytes are taken from a stripe
	stripeValid uint32
	shown       unitSet // units that are taken from the stripe
	staging     *window // for the stripe, if it has another geometry than the targets

	filled unitSet // units that may have data

	salvage bool              // see wire.Recode
	lost    map[uint32]uint32 // by block offset, since a block may be loaded twice: bytes that a salvage has given up

	lostOverlay [chunk.Size / ioSize]uint32 // bytes of the overlay given up, by read, since reads are concurrent
}

// openChunk fetches the extent maps of a chunk's valid bytes. The stripe need not be readable if no bytes are taken
// from it.
func openChunk(c Cluster, loc *wire.ChunkLoc, self chunk.Server, salvage bool) (*content, error) {
	t := &content{
		cluster: c, overlay: newSource(c, *loc, self), valid: min(loc.Valid, chunk.Size),
		salvage: salvage, lost: map[uint32]uint32{},
	}
	if !loc.Bare {
		if err := t.overlay.readMap(); err != nil {
			return nil, err
		}
	}
	for u := range ceil(t.valid, stripe.Unit) {
		off, end := u*stripe.Unit, min((u+1)*stripe.Unit, t.valid)
		if runs := t.overlay.runs(off, end); len(runs) > 0 {
			t.filled[u], t.covered[u] = true, runs[0].Off <= off && runs[0].Off+runs[0].Len >= end
		}
	}
	if loc.Stripe == nil {
		return t, nil
	}
	t.stripeValid = min(loc.Stripe.Valid, t.valid)
	for u := range ceil(t.stripeValid, stripe.Unit) {
		t.shown[u] = !t.covered[u] && !stripe.Hidden(loc.Stripe.Hidden).Has(u)
	}
	if t.shown == (unitSet{}) {
		return t, nil
	}
	return t, t.addStripe(loc.Stripe, self, 0)
}

// openParts fetches the extent maps of all data in a stripe, valid or not. suspect are the parts to be rebuilt.
func openParts(c Cluster, s *wire.Stripe, self chunk.Server, suspect partSet) (*content, error) {
	t := &content{cluster: c, overlay: &source{}, stripeValid: chunk.Size}
	for u := range stripe.Units {
		t.shown[u] = true
	}
	return t, t.addStripe(s, self, suspect)
}

// addStripe opens the stripe, and removes the rows without data from t.shown.
func (t *content) addStripe(s *wire.Stripe, self chunk.Server, suspect partSet) (err error) {
	if t.stripe, err = openStripe(t.cluster, s, self, suspect, t.salvage); err != nil {
		return err
	}
	t.stripe.lose = t.lose
	k := uint32(s.K)
	for row := range rowsOf(t.stripe.g) {
		has := t.stripe.hasData(row)
		for u := row * k; u < (row+1)*k; u++ {
			t.shown[u] = t.shown[u] && has
			t.filled[u] = t.filled[u] || t.shown[u]
		}
	}
	return nil
}

// lose reports whether the order can do without the stripe's block at off: either none of its bytes is needed, or the
// order is a salvage, which counts them as lost.
func (t *content) lose(off uint32) bool {
	end := min(off+chunk.Block, t.stripeValid)
	if off >= end || !t.shown[off/stripe.Unit] {
		return true
	}
	shows := end - off
	for _, g := range t.overlay.runs(off, end) {
		shows -= min(g.Off+g.Len, end) - max(g.Off, off)
	}
	if t.salvage {
		t.lost[off] = shows
	}
	return t.salvage || shows == 0
}

// zeroed counts the bytes that a salvage has given up.
func (t *content) zeroed() (bytes uint32) {
	for _, n := range t.lost {
		bytes += n
	}
	for _, n := range t.lostOverlay {
		bytes += n
	}
	return bytes
}

// fill reads the chunk's bytes into the data parts of w, with their checksums.
func (t *content) fill(w *window) error {
	if err := t.fillFromStripe(w); err != nil {
		return err
	}
	first, end := w.units()
	for u := first; u < end; u++ {
		off := u * stripe.Unit
		switch {
		case t.shown[u]:
			w.unit(u).clearFrom(min(t.stripeValid-off, stripe.Unit))
		case !t.covered[u] || t.valid-off < stripe.Unit:
			w.unit(u).clear()
		}
	}
	return t.fillFromOverlay(w)
}

// fillFromStripe fills the units of w that are in t.shown. It may overwrite the others.
func (t *content) fillFromStripe(w *window) error {
	if t.stripe == nil {
		return nil
	}
	needed := t.shown.inRow(t.stripe.g)
	if t.staging == nil {
		return t.stripe.load(w, needed)
	}
	s, k := t.staging, uint32(t.stripe.g.K)
	first, end := w.units()
	end = min(end, stripe.Units)
	for s.first, s.end = range runsOf(first/k, ceil(end, k), s.parts[0].size()/stripe.Unit, needed) {
		if err := t.stripe.load(s, needed); err != nil {
			return err
		}
		for u := max(first, s.first*k); u < min(end, s.end*k); u++ {
			w.unit(u).take(s.unit(u), 0, stripe.Unit)
		}
	}
	return nil
}

// fillFromOverlay lays the data of the replicas over w. It asks for runSize bytes at a time.
func (t *content) fillFromOverlay(w *window) error {
	end := min(w.end*w.g.Row(), t.valid)
	for run := w.first * w.g.Row(); run < end; run += runSize {
		errs := make([]error, ceil(min(end-run, runSize), ioSize))
		t.cluster.Each(len(errs), func(i int) {
			off := run + uint32(i)*ioSize
			errs[i] = t.layOver(w, off, min(off+ioSize, end))
		})
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// layOver is fillFromOverlay for the bytes off..end, which begin with a unit and fit into one read.
func (t *content) layOver(w *window, off, end uint32) error {
	from, to := t.overlay.span(off, end)
	if from == to {
		return nil
	}
	from = from / stripe.Unit * stripe.Unit
	b := blocksOf(t.cluster.Alloc(int(to - from)))
	defer t.cluster.Free(b.data)
	if err := t.readOverlay(from, b, &t.lostOverlay[off/ioSize]); err != nil {
		return err
	}
	for at := from; at < to; at += stripe.Unit {
		dst, src := w.unit(at/stripe.Unit), b.cut(at-from, min(at+stripe.Unit, to)-from)
		stop := min(at+stripe.Unit, end)
		for _, g := range t.overlay.runs(at, stop) {
			dst.take(src, max(g.Off, at)-at, min(g.Off+g.Len, stop)-at)
		}
	}
	return nil
}

// readOverlay reads the overlay from off on, and retries in halves if all replicas are damaged. A salvage takes zeros
// for a block that no replica can read, and adds its bytes to lost.
func (t *content) readOverlay(off uint32, b blocks, lost *uint32) error {
	err := t.overlay.read(off, b)
	half := b.size() / chunk.Block / 2 * chunk.Block
	switch {
	case !isDamage(err), !t.salvage && (half == 0 || len(t.overlay.loc.Replicas) == 1):
		return err
	case half > 0:
		if err := t.readOverlay(off, b.cut(0, half), lost); err != nil {
			return err
		}
		return t.readOverlay(off+half, b.cut(half, b.size()), lost)
	}
	b.clear()
	end := min(off+chunk.Block, t.valid)
	for _, g := range t.overlay.runs(off, end) {
		*lost += min(g.Off+g.Len, end) - max(g.Off, off)
	}
	return nil
}
