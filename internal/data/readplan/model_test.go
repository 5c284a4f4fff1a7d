package readplan

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/wire"
)

// model is a Coded chunk that has data only in a few rows.
type model struct {
	loc    wire.ChunkLoc
	g      stripe.Geometry
	from   uint32 // where the rows begin in the chunk
	at     uint32 // and in the parts
	coded  []byte
	parts  [][]byte
	tables [][]byte // of each part

	overlay []byte // from from on
	filled  []wire.Range
}

func randomBytes(rng *rand.Rand, n uint32) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(rng.Uint32()), byte(rng.Uint32())}).Read(b)
	return b
}

// newModel makes a Bare chunk with so many rows of data from a row on, as far as they are in the chunk.
func newModel(rng *rand.Rand, g stripe.Geometry, row, rows uint32) *model {
	m := &model{g: g, from: row * g.Row(), at: row * stripe.Unit}
	m.coded = randomBytes(rng, min(rows*g.Row(), chunk.Size-m.from))
	m.loc = wire.ChunkLoc{Chunk: 1, Valid: chunk.Size, Bare: true, Stripe: &wire.Stripe{K: g.K, Valid: chunk.Size}}
	sums := g.NewSums(m.at, m.at+rows*stripe.Unit)
	for off := 0; off < len(m.coded); off += chunk.Block {
		sums.Set(m.from+uint32(off), chunk.Sum(m.coded[off:][:chunk.Block]))
	}
	for i := range g.Parts() {
		m.parts, m.tables = append(m.parts, make([]byte, rows*stripe.Unit)), append(m.tables, slices.Clone(sums.Bytes))
		if i < int(g.K) {
			g.Split(m.parts[i], m.at, i, m.coded, m.from)
		}
		m.loc.Stripe.Parts = append(m.loc.Stripe.Parts, wire.Part{
			Chunk: chunk.ID(100 + i), Replicas: []wire.Replica{{Server: chunk.Server(1 + i)}}, Token: []byte{byte(i)},
		})
	}
	g.Encode(m.parts)
	return m
}

func (m *model) end() uint32 { return m.from + uint32(len(m.coded)) }

// somewhere is an offset in the rows, often at the edge of a block or a unit.
func (m *model) somewhere(rng *rand.Rand) uint32 {
	grain := []uint32{1, chunk.Block, stripe.Unit}[rng.IntN(3)]
	return m.from + rng.Uint32N(uint32(len(m.coded))+1)/grain*grain
}

// write gives the chunk an overlay with data in some ascending ranges.
func (m *model) write(rng *rand.Rand, filled ...wire.Range) {
	m.overlay, m.filled = randomBytes(rng, uint32(len(m.coded))), filled
	m.loc.Bare, m.loc.Replicas = false, []wire.Replica{{Server: 50}}
}

// change writes, punches and truncates at random.
func (m *model) change(rng *rand.Rand) {
	if rng.IntN(2) == 0 {
		edges := make([]uint32, 2*rng.IntN(4))
		for i := range edges {
			edges[i] = m.somewhere(rng)
		}
		slices.Sort(edges)
		var filled []wire.Range
		for e := range slices.Chunk(edges, 2) {
			if e[0] < e[1] {
				filled = append(filled, wire.Range{Off: e[0], Len: e[1] - e[0]})
			}
		}
		m.write(rng, filled...)
	}
	s := m.loc.Stripe
	for rng.IntN(3) == 0 {
		unit := m.somewhere(rng) / stripe.Unit
		s.Hidden = stripe.Hidden(s.Hidden).With(unit, unit+1+rng.Uint32N(2))
	}
	if rng.IntN(4) == 0 {
		s.Valid = m.somewhere(rng)
	}
	if rng.IntN(4) == 0 {
		m.loc.Valid = m.somewhere(rng)
	}
}

// bytes is what the rows of the chunk read as.
func (m *model) bytes() []byte {
	b, s := slices.Clone(m.coded), m.loc.Stripe
	cut := func(valid uint32) { clear(b[min(valid, m.end())-m.from:]) }
	for off := m.from; off < m.end(); off += stripe.Unit {
		if stripe.Hidden(s.Hidden).Has(off / stripe.Unit) {
			clear(b[off-m.from:][:stripe.Unit])
		}
	}
	cut(s.Valid)
	for _, r := range m.filled {
		copy(b[r.Off-m.from:][:r.Len], m.overlay[r.Off-m.from:])
	}
	cut(m.loc.Valid)
	return b
}

// serve answers a request as a chunkserver does.
func (m *model) serve(q Request) (filled []wire.Range, data []byte) {
	switch {
	case q.Sums:
		first, _ := m.g.SumsRange(m.at, m.at)
		return nil, m.tables[q.Part][q.Off-first:][:q.Len]
	case q.Part != Overlay:
		return nil, m.parts[q.Part][q.Off-m.at:][:q.Len]
	}
	var all span
	for _, r := range m.filled {
		if s := (span{r.Off, r.Off + r.Len}).within(span{q.Off, q.Off + q.Len}); !s.empty() {
			filled, all = append(filled, wire.Range{Off: s.from, Len: s.len()}), all.hull(s)
		}
	}
	if filled == nil {
		return nil, nil
	}
	return filled, m.overlay[all.from-m.from:][:all.len()]
}

// spoil changes a byte in each block of a part.
func (m *model) spoil(part int) {
	for at := part; at < len(m.parts[part]); at += chunk.Block {
		m.parts[part][at]++
	}
}

// run serves the requests of a plan in order, but for those that fail, and returns all of them.
func (m *model) run(p *Plan, fails func(Request) error) (all []Request) {
	for i := 0; !p.Done(); i++ {
		all = append(all, p.Requests()...)
		if err := fails(all[i]); err != nil {
			p.Fail(all[i], err)
		} else {
			filled, data := m.serve(all[i])
			p.Answer(all[i], filled, data)
		}
	}
	return all
}

// right reports whether a plan has the n bytes at off. It takes them in two pieces.
func right(p *Plan, off, cut uint32, want []byte) bool {
	got := bytes.Repeat([]byte{0xee}, len(want))
	p.CopyTo(got[:cut], off)
	p.CopyTo(got[cut:], off+cut)
	if p.Plain() {
		lying := bytes.Join(append(p.Slices(off, cut), p.Slices(off+cut, uint32(len(want))-cut)...), nil)
		if !bytes.Equal(append(lying, make([]byte, len(want)-len(lying))...), want) {
			return false
		}
	}
	return bytes.Equal(got, want)
}
