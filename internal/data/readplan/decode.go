package readplan

import (
	"math/bits"

	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
)

// partSet has bit i for part i.
type partSet uint32

func (s partSet) has(i int) bool { return s>>i&1 != 0 }
func (s partSet) len() int       { return bits.OnesCount32(uint32(s)) }

// decode computes range s of the data parts that lack it, and reports whether it has succeeded. After a first checksum
// mismatch it tries each table of stripe.Sums, with the data parts that match the table and each choice of parity
// parts.
func (p *Plan) decode(s span) bool {
	k := int(p.g.K)
	var there partSet
	for i := range p.parts {
		if v := &p.parts[i]; v.err == nil && v.has(s) {
			there |= 1 << i
		}
	}
	if there.len() < k {
		return false
	}
	data := there & (1<<k - 1)
	d := decoder{p: p, span: s}
	for i := k; i < len(p.parts); i++ {
		if p.parts[i].sums == nil {
			continue
		}
		d.sums = p.g.SumsOf(p.rows.from, p.parts[i].sums)
		if !p.mismatch {
			if d.try(data, there&^data) {
				return true
			}
			p.mismatch = true
		}
		if wrong := d.wrong(data); d.try(data&^wrong, there&^data) {
			p.discard(wrong)
			return true
		}
	}
	return false
}

// discard drops what was read of some data parts.
func (p *Plan) discard(wrong partSet) {
	for i := range p.parts {
		if v := &p.parts[i]; wrong.has(i) {
			v.stored = nil
			v.err = status.Errorf(status.Corrupt, "part %v does not match the checksums of chunk %v",
				p.loc.Stripe.Parts[i].Chunk, p.loc.Chunk)
		}
	}
}

// decoder computes one range of the data parts.
type decoder struct {
	p    *Plan
	span span
	sums stripe.Sums
	out  [stripe.MaxK][]byte
}

// wrong returns the parts in data that do not match d.sums.
func (d *decoder) wrong(data partSet) (wrong partSet) {
	for i := range int(d.p.g.K) {
		for at := d.span.from; data.has(i) && !wrong.has(i) && at < d.span.to; {
			b := d.p.parts[i].from(at)
			b = b[:min(uint32(len(b)), d.span.to-at)]
			if !d.p.g.Check(d.sums, i, at, b) {
				wrong |= 1 << i
			}
			at += uint32(len(b))
		}
	}
	return wrong
}

// try computes the data parts that are not in data, with each choice of the parity parts until the result matches
// d.sums. It stores the result in the parts that the Plan still needs.
func (d *decoder) try(data, parity partSet) bool {
	k := int(d.p.g.K)
	for choice := partSet(1) << k; choice <= parity; choice += 1 << k {
		if choice&^parity != 0 || (data|choice).len() != k {
			continue
		}
		if !d.compute(data | choice) {
			d.p.mismatch = true
			continue
		}
		for i := range k {
			if v := &d.p.parts[i]; !data.has(i) && !v.ready() && v.need.within(d.span) == v.need {
				v.computed = []segment{{d.span.from, d.out[i]}}
			}
		}
		d.p.decoded = true
		return true
	}
	return false
}

// compute fills out from K parts, and reports whether all of it matches the Sums. It goes unit by unit, so that the
// bytes are checked while they are in the processor's cache.
func (d *decoder) compute(sources partSet) bool {
	p, k := d.p, int(d.p.g.K)
	shards := make([][]byte, len(p.parts))
	for at := d.span.from; at < d.span.to; {
		n := min(d.span.to-at, stripe.Unit)
		for i := range shards {
			if sources.has(i) {
				n = min(n, uint32(len(p.parts[i].from(at))))
			}
		}
		for i := range shards {
			switch {
			case sources.has(i):
				shards[i] = p.parts[i].from(at)[:n]
			case i < k:
				if d.out[i] == nil {
					d.out[i] = p.alloc(int(d.span.len()))[:d.span.len()]
				}
				shards[i] = d.out[i][at-d.span.from:][:0] // Decode uses its capacity
			default:
				shards[i] = nil
			}
		}
		if p.g.Decode(shards) != nil {
			return false
		}
		for i := range k {
			if !sources.has(i) && !p.g.Check(d.sums, i, at, d.out[i][at-d.span.from:][:n]) {
				return false
			}
		}
		at += n
	}
	return true
}
