package recode

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
)

// column is the blocks that lie at one offset of all parts. Any K of them give the others.
type column struct {
	at     uint32   // the offset in each part
	blocks []blocks // one for each part
	good   partSet
}

// mend fills the data of a row block by block. It is used when fewer than K parts can be read for the whole row.
func (r *stripeReader) mend(w *window, row uint32, state rowState) error {
	c := &column{blocks: make([]blocks, len(r.parts))}
	for off := uint32(0); off < stripe.Unit; off += chunk.Block {
		c.at, c.good = row*stripe.Unit+off, state.read
		for part := range c.blocks {
			c.blocks[part] = w.at(part, row).cut(off, off+chunk.Block)
		}
		r.readColumn(c, state.damaged)
		if err := r.unsure(); err != nil {
			return err
		}
		if err := r.mendColumn(c); err != nil {
			return err
		}
	}
	return nil
}

// readColumn asks some parts for their blocks of a column.
func (r *stripeReader) readColumn(c *column, from partSet) {
	parts := slices.Collect(from.all())
	errs := make([]error, len(parts))
	r.cluster.Each(len(parts), func(i int) { errs[i] = r.parts[parts[i]].read(c.at, c.blocks[parts[i]]) })
	for i, part := range parts {
		if errs[i] == nil {
			c.good |= 1 << part
		} else {
			r.note(part, errs[i])
		}
	}
}

// mendColumn computes the data blocks that a column lacks, or else gives them up. It replaces no block that was read: a
// salvage keeps a block even if it contradicts the checksum tables, since mounts have been reading it.
func (r *stripeReader) mendColumn(c *column) error {
	k, data := int(r.g.K), firstParts(int(r.g.K))
	sums, agreed := r.sumsAt(c.at)
	if !agreed || !r.salvage && !c.matches(c.good&data, sums) {
		return r.undecided(c.at / stripe.Unit)
	}
	for part, sum := range sums {
		if r.salvage && sum == zeroSum && !c.good.has(part) {
			c.blocks[part].clear()
			c.good |= 1 << part
		}
	}
	missing := data &^ c.good
	for parity := range partSet(1) << r.g.M {
		from := c.good & (data | parity<<k)
		if from.count() != k {
			continue
		}
		if decode(r.g, c.blocks, from); c.matches(missing, sums) {
			r.decoded += uint64(missing.count()) * chunk.Block
			return nil
		}
	}
	for part := range missing.all() {
		if c.blocks[part].clear(); !r.lose(r.g.Origin(part, c.at)) {
			return r.tooFew()
		}
	}
	return nil
}

// sumsAt returns the checksums that the tables have for the data blocks at offset at of the parts, and whether all
// tables agree. Without a table, sums is nil.
func (r *stripeReader) sumsAt(at uint32) (sums []uint32, agreed bool) {
	for i, t := range r.tables {
		for part := range int(r.g.K) {
			if sum := t.At(r.g.Origin(part, at)); i == 0 {
				sums = append(sums, sum)
			} else if sum != sums[part] {
				return nil, false
			}
		}
	}
	return sums, true
}

// matches reports whether the blocks of some data parts have the checksums of sumsAt.
func (c *column) matches(parts partSet, sums []uint32) bool {
	for part, sum := range sums {
		if parts.has(part) && c.blocks[part].sums[0] != sum {
			return false
		}
	}
	return true
}
