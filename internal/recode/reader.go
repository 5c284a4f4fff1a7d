package recode

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// stripeReader reads the data of a stripe as it was written, whatever counts of it.
type stripeReader struct {
	cluster Cluster
	g       stripe.Geometry
	parts   []*source
	mapped  partSet // no other part is read
	tables  []table
	failure error // the last one of any part

	wrong   partSet
	decoded uint64 // bytes
}

// table is the checksums of the whole chunk, as one parity part has them.
type table struct {
	stripe.Sums
	part int
}

// hasData reports whether the table has a checksum in a row that is not that of zeros.
func (t *table) hasData(g stripe.Geometry, row uint32) bool {
	at, n := g.SumsRange(row*stripe.Unit, (row+1)*stripe.Unit)
	return slices.ContainsFunc(t.Bytes[at-g.PartSize():][:n], func(b byte) bool { return b != 0 })
}

// openStripe reads the maps and the tables of all parts that answer. The parts in suspect are used only if there is a
// table to check them against. Fewer than K will do if all data parts in shown are among them.
func openStripe(c Cluster, s *wire.Stripe, self chunk.Server, suspect, shown partSet) (*stripeReader, error) {
	r := &stripeReader{cluster: c, g: stripe.Of(s.K, len(s.Parts))}
	for i := range s.Parts {
		r.parts = append(r.parts, newSource(c, s.Parts[i].Loc(), self))
	}
	k, n := int(s.K), len(s.Parts)
	mapErrs, tableErrs, sums := make([]error, n), make([]error, n), make([]stripe.Sums, n)
	c.Each(n, func(i int) {
		if mapErrs[i] = r.parts[i].readMap(); mapErrs[i] == nil && i >= k {
			sums[i] = r.g.NewSums(0, r.g.PartSize())
			tableErrs[i] = r.parts[i].read(r.g.PartSize(), blocksOf(sums[i].Bytes))
		}
	})
	for i := range n {
		if mapErrs[i] == nil {
			r.mapped |= 1 << i
		}
		if err := cmp.Or(mapErrs[i], tableErrs[i]); err != nil {
			r.failure = err
		} else if i >= k {
			r.tables = append(r.tables, table{sums[i], i})
		}
	}
	if len(r.tables) == 0 {
		r.mapped &= firstParts(k) &^ suspect
	}
	if r.mapped.count() >= k {
		return r, nil
	}
	if r.mapped &= firstParts(k); shown&^r.mapped != 0 {
		return nil, r.tooFew()
	}
	return r, nil
}

func (r *stripeReader) tooFew() error {
	return fmt.Errorf("%v: %w", stripe.ErrTooFew, r.failure)
}

// hasData reports whether a row may have data. Where K parts have zeros all have, so no part that is missing has more.
func (r *stripeReader) hasData(row uint32) bool {
	for part := range r.mapped.all() {
		if len(r.parts[part].runs(row*stripe.Unit, (row+1)*stripe.Unit)) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(r.tables, func(t table) bool { return t.hasData(r.g, row) })
}

// rowState says which parts of a row of a window are to be read, and how that has ended.
type rowState struct {
	want         int // so many parts
	read, failed partSet
}

// load fills the data parts of w in the rows that are needed, and checks them. It may overwrite the parity.
func (r *stripeReader) load(w *window, needed func(row uint32) bool) error {
	k, rows := int(r.g.K), make([]rowState, w.end-w.first)
	for i := range rows {
		if needed(w.first + uint32(i)) {
			rows[i].want = min(k, r.mapped.count())
		}
	}
	if r.fetch(w, rows); r.mapped.count() < k {
		return r.checkRest(w, rows)
	}
	for i := range rows {
		row, state := w.first+uint32(i), &rows[i]
		if state.want == 0 {
			continue
		}
		if state.read.count() < k {
			return r.tooFew()
		}
		r.decoded += uint64(w.decode(row, state.read)) * stripe.Unit
		if slices.ContainsFunc(r.tables, func(t table) bool { return w.matching(row, t.Sums).count() < k }) {
			state.want = len(r.parts)
		}
	}
	r.fetch(w, rows)
	for i, state := range rows {
		if state.want > k {
			if err := r.correct(w, w.first+uint32(i), state.read); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRest ends load for a stripe of which too little is left to decode or correct anything.
func (r *stripeReader) checkRest(w *window, rows []rowState) error {
	for i, state := range rows {
		row := w.first + uint32(i)
		if state.read.count() < state.want {
			return r.tooFew()
		}
		if slices.ContainsFunc(r.tables, func(t table) bool { return state.read&^w.matching(row, t.Sums) != 0 }) {
			return r.undecided(row)
		}
	}
	return nil
}

// fetch reads until each row has as many parts as it wants, or no other is left. It prefers data parts.
func (r *stripeReader) fetch(w *window, rows []rowState) {
	type piece struct {
		part       int
		first, end uint32
		err        error
	}
	for {
		var pieces []piece
		for part := range r.mapped.all() {
			due := func(row uint32) bool {
				state := &rows[row-w.first]
				return ((r.mapped &^ state.failed).lowest(state.want) &^ state.read).has(part)
			}
			for first, end := range runsOf(w.first, w.end, ioSize/stripe.Unit, due) {
				pieces = append(pieces, piece{part: part, first: first, end: end})
			}
		}
		if len(pieces) == 0 {
			return
		}
		r.cluster.Each(len(pieces), func(i int) {
			p := &pieces[i]
			p.err = r.parts[p.part].read(p.first*stripe.Unit, w.rows(p.part, p.first, p.end))
		})
		for _, p := range pieces {
			for row := p.first; row < p.end; row++ {
				if state := &rows[row-w.first]; p.err == nil {
					state.read |= 1 << p.part
				} else {
					state.failed, r.failure = state.failed|1<<p.part, p.err
				}
			}
		}
	}
}

// undecided is the error for a row whose parts contradict each other. It withdraws what was found in other rows, since
// that may rest on the very table that is wrong.
func (r *stripeReader) undecided(row uint32) error {
	r.wrong = 0
	return status.Errorf(status.Corrupt,
		"the parts do not match the checksums of the chunk at %d, and too few agree to tell which are wrong",
		row*r.g.Row())
}
