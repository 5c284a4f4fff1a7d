package recode

import (
	"bytes"
	"slices"

	"github.com/varvefs/varve/internal/data/stripe"
)

// decoding is the result of decoding a row from K parts, compared with the other parts and the checksum tables.
type decoding struct {
	from      partSet
	differ    partSet // parts with other bytes; the same for decodings with the same data
	wrong     partSet // differ, plus the parts whose checksum table disagrees
	confirmed bool
}

// correct finds the data of a row that does not match all checksum tables, and the parts that are wrong. w holds the
// row of the parts in read, each with good checksums of its own. Among the confirmed decodings, the one with the fewest
// wrong parts wins. The order fails if there is none, or if one with other data has as few.
func (r *stripeReader) correct(w *window, row uint32, read partSet) error {
	trial := newWindow(r.cluster, r.g, 1)
	defer trial.free(r.cluster)
	trial.first, trial.end = row, row+1
	var found []decoding
	for _, from := range r.candidates(w, row, read) {
		if d := r.compare(trial, w, read, from); d.confirmed {
			found = append(found, d)
		}
	}
	if len(found) == 0 {
		return r.undecided(row)
	}
	best := slices.MinFunc(found, func(a, b decoding) int { return a.wrong.count() - b.wrong.count() })
	rival := func(d decoding) bool { return d.wrong.count() == best.wrong.count() && d.differ != best.differ }
	if slices.ContainsFunc(found, rival) {
		return r.undecided(row)
	}
	r.wrong |= best.wrong
	r.decoded += uint64(w.decode(row, best.from)) * stripe.Unit
	return nil
}

// candidates lists the sets of K parts that are worth decoding: for each table the data parts that match it, with each
// choice of parity for the others; and the first K parts, in case all tables are wrong.
func (r *stripeReader) candidates(w *window, row uint32, read partSet) []partSet {
	k := int(r.g.K)
	list := []partSet{read.lowest(k)}
	for _, t := range r.tables {
		data := w.matching(row, t.Sums) & read
		for parity := range partSet(1) << r.g.M {
			if from := data | parity<<k&read; from.count() == k && !slices.Contains(list, from) {
				list = append(list, from)
			}
		}
	}
	return list
}

// compare decodes the row of trial from the parts from of w, and compares the result with the other parts in read and
// with the checksum tables.
//
// A decoding is confirmed by one more part that agrees, or by a table. A single table that has only zeros in the row
// does not do: a parity part that has lost its writes looks like that, and would turn a row with one unit of data into
// a hole.
func (r *stripeReader) compare(trial, w *window, read, from partSet) decoding {
	k, row, d := int(r.g.K), trial.first, decoding{from: from}
	for part := range from.all() {
		trial.at(part, row).take(w.at(part, row), 0, stripe.Unit)
	}
	trial.decode(row, from)
	trial.encode()
	for part := range (read &^ from).all() {
		if !bytes.Equal(trial.at(part, row).data, w.at(part, row).data) {
			d.differ |= 1 << part
		}
	}
	d.wrong, d.confirmed = d.differ, (read&^d.differ).count() > k
	matches := 0
	for _, t := range r.tables {
		if trial.matching(row, t.Sums).count() < k {
			d.wrong |= 1 << t.part
			continue
		}
		matches++
		d.confirmed = d.confirmed || matches > 1 || t.hasData(r.g, row)
	}
	return d
}
