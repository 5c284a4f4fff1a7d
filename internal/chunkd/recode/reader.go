package recode

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// stripeReader reads the data of a stripe as it was written, including bytes that are no longer valid.
type stripeReader struct {
	cluster Cluster
	g       stripe.Geometry
	parts   []*source
	mapped  partSet // parts whose extent map is known; no other part is read
	tables  []table
	failure error // the last error of any part
	doubt   error // the last error, other than damage, of a part that has a replica

	salvage bool // see wire.Recode
	// lose is called with the chunk offset of each block that can be neither read nor decoded; false fails the order.
	lose func(off uint32) bool

	wrong   partSet
	decoded uint64 // bytes
}

// table is the checksums of the whole chunk, as one parity part has them.
type table struct {
	stripe.Sums
	part int
}

// hasData reports whether the table has, for a row, any checksum other than that of a block of zeros.
func (t *table) hasData(g stripe.Geometry, row uint32) bool {
	at, n := g.SumsRange(row*stripe.Unit, (row+1)*stripe.Unit)
	return slices.ContainsFunc(t.Bytes[at-g.PartSize():][:n], func(b byte) bool { return b != 0 })
}

// openStripe reads the extent maps and checksum tables of all parts that answer. The parts in suspect are used only if
// there is a table to check them against. For a salvage any number of parts will do, even without a table.
func openStripe(c Cluster, s *wire.Stripe, self chunk.Server, suspect partSet, salvage bool) (*stripeReader, error) {
	r := &stripeReader{cluster: c, g: stripe.Of(s.K, len(s.Parts)), salvage: salvage}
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
			r.note(i, err)
		} else if i >= k {
			r.tables = append(r.tables, table{sums[i], i})
		}
	}
	if salvage {
		return r, r.unsure()
	}
	if len(r.tables) == 0 {
		r.mapped &= firstParts(k) &^ suspect
	}
	if r.mapped.count() < k {
		return nil, r.tooFew()
	}
	return r, nil
}

// note records the error of a part.
func (r *stripeReader) note(part int, err error) {
	if r.failure = err; len(r.parts[part].loc.Replicas) > 0 && !isDamage(err) {
		r.doubt = err
	}
}

// unsure returns an error if a salvage might give up what a part still has.
func (r *stripeReader) unsure() error {
	if !r.salvage || r.doubt == nil {
		return nil
	}
	return fmt.Errorf("nothing is given up while a part does not answer: %w", r.doubt)
}

func (r *stripeReader) tooFew() error {
	return fmt.Errorf("%v: %w", stripe.ErrTooFew, r.failure)
}

// hasData reports whether a row may have data. If K parts have only zeros in a row, so have all the missing ones.
func (r *stripeReader) hasData(row uint32) bool {
	if r.mapped.count() < int(r.g.K) && len(r.tables) == 0 {
		return true
	}
	for part := range r.mapped.all() {
		if len(r.parts[part].runs(row*stripe.Unit, (row+1)*stripe.Unit)) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(r.tables, func(t table) bool { return t.hasData(r.g, row) })
}

// rowState says which parts of a row of a window are to be read, and how that has ended.
type rowState struct {
	want         int // how many parts are to be read
	read, failed partSet
	damaged      partSet // the failed parts whose error was damage
}

// enter records the result of reading a part.
func (s *rowState) enter(part int, err error) {
	if err == nil {
		s.read |= 1 << part
		return
	}
	if s.failed |= 1 << part; isDamage(err) {
		s.damaged |= 1 << part
	}
}

// load fills the data parts of w in the rows that are needed, and checks them. It may overwrite the parity.
func (r *stripeReader) load(w *window, needed func(row uint32) bool) error {
	k, rows := int(r.g.K), make([]rowState, w.end-w.first)
	for i := range rows {
		if needed(w.first + uint32(i)) {
			rows[i].want = k
		}
	}
	r.fetch(w, rows)
	for i := range rows {
		row, state := w.first+uint32(i), &rows[i]
		if state.want == 0 {
			continue
		}
		if state.read.count() < k {
			if err := r.mend(w, row, *state); err != nil {
				return err
			}
			state.want = 0
			continue
		}
		r.decoded += uint64(w.decode(row, state.read)) * stripe.Unit
		if slices.ContainsFunc(r.tables, func(t table) bool { return w.matching(row, t.Sums).count() < k }) {
			state.want = len(r.parts)
		}
	}
	r.fetch(w, rows)
	for i, state := range rows {
		if state.want <= k {
			continue
		}
		row := w.first + uint32(i)
		err := r.correct(w, row, state.read)
		if err != nil && r.salvage {
			err = r.mend(w, row, state)
		}
		if err != nil {
			return err
		}
	}
	return r.unsure()
}

// fetch reads until each row has as many parts as it wants, or no other part is left. One bad block fails all rows of
// its read, so each row that is short of parts then retries the damaged parts by itself.
func (r *stripeReader) fetch(w *window, rows []rowState) {
	r.fetchRuns(w, rows, ioSize/stripe.Unit)
	for i := range rows {
		if state := &rows[i]; state.read.count() < state.want {
			state.failed, state.damaged = state.failed&^state.damaged, 0
		}
	}
	r.fetchRuns(w, rows, 1)
}

// fetchRuns is one pass of fetch, whose reads span up to most rows. It prefers data parts.
func (r *stripeReader) fetchRuns(w *window, rows []rowState, most uint32) {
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
			for first, end := range runsOf(w.first, w.end, most, due) {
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
			if p.err != nil {
				r.note(p.part, p.err)
			}
			for row := p.first; row < p.end; row++ {
				rows[row-w.first].enter(p.part, p.err)
			}
		}
	}
}

// undecided returns the error for a row whose parts contradict each other. It also clears r.wrong, since the findings
// in other rows may rest on a checksum table that is wrong.
func (r *stripeReader) undecided(row uint32) error {
	r.wrong = 0
	return status.Errorf(status.Corrupt,
		"the parts do not match the checksums of the chunk at %d, and too few agree to tell which are wrong",
		row*r.g.Row())
}
