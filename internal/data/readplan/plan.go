// Package readplan decides how a range of an erasure-coded chunk is read: from its overlay, from the data parts where
// the overlay has holes, and from parity where a part is lost, damaged or late. It also has the rules for a read
// of copies that are all damaged (copies.go).
//
// Package client/reader and the simulation send the requests of a Plan and bring it the answers. The package is pure.
// A Plan has no lock, and belongs to one goroutine.
package readplan

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// MaxLen is the most bytes that one Plan reads.
const MaxLen = wire.MaxData

// sureSparse is the length of a sparse read whose runs of data fit into a reply however short they are.
const sureSparse = 128 << 10

// Overlay is the Part of a Request for the chunk's own replicas.
const Overlay = -1

// Request is one read that a Plan needs.
type Request struct {
	Part     int
	Off, Len uint32 // in the part, or the overlay
	Sums     bool   // the request is for the part's table of stripe.Sums
}

// Options adjust a Plan. All fields are optional.
type Options struct {
	// Avoid reports whether a part should be read only if there is no other way.
	Avoid func(part int) bool
	// Alloc gives memory for what is decoded, of any content. The Plan uses it until it is dropped.
	Alloc func(n int) []byte
}

// Plan is a read of one range of a Coded chunk.
type Plan struct {
	loc   *wire.ChunkLoc
	g     stripe.Geometry
	alloc func(n int) []byte
	asked span // of the chunk

	overlay []segment // the overlay's runs of data
	rest    []span    // of the chunk: what is taken from the stripe
	rows    span      // the range of offsets in the parts that covers what is needed of each
	parts   []part

	queue    []Request
	pending  int  // requests without an answer
	decoded  bool // parity was used
	mismatch bool // decoded bytes have failed the check against stripe.Sums
	done     bool
	err      error
	culprit  int // the part that caused err, or Overlay
}

// Check returns the geometry of a location with a Stripe, or an error if the location is impossible.
func Check(loc *wire.ChunkLoc) (stripe.Geometry, error) {
	s := loc.Stripe
	g := stripe.Of(s.K, len(s.Parts))
	if !g.Valid() || s.Valid > chunk.Size || len(s.Hidden) != 0 && len(s.Hidden) != stripe.HiddenSize {
		return g, status.Errorf(status.BadMessage,
			"chunk %v: impossible stripe of %d parts, %d with data, %d valid bytes and a map of %d bytes",
			loc.Chunk, len(s.Parts), s.K, s.Valid, len(s.Hidden))
	}
	return g, nil
}

// New plans to read n bytes at off of a chunk that has a Stripe. loc must not change while the Plan is in use.
func New(loc *wire.ChunkLoc, off, n uint32, opt Options) (*Plan, error) {
	g, err := Check(loc)
	if err != nil {
		return nil, err
	}
	if n > MaxLen || off > chunk.Size-n {
		return nil, status.Errorf(status.Invalid, "a read of %d bytes at %d of chunk %v", n, off, loc.Chunk)
	}
	p := &Plan{
		loc: loc, g: g, alloc: opt.Alloc, asked: span{off, max(off, min(off+n, loc.Valid))},
		parts: make([]part, g.Parts()), culprit: Overlay,
	}
	if p.alloc == nil {
		p.alloc = func(n int) []byte { return make([]byte, n) }
	}
	for i := range p.parts {
		if at := &loc.Stripe.Parts[i]; len(at.Replicas) == 0 {
			p.parts[i].err, p.parts[i].gone = noCopy(at.Chunk), loc.Gone
		} else {
			p.parts[i].late = opt.Avoid != nil && opt.Avoid(i)
		}
	}
	switch {
	case loc.Bare || p.asked.empty():
		p.findRest()
	case len(loc.Replicas) == 0:
		p.fail(Overlay, noCopy(loc.Chunk))
	default:
		p.request(Request{Part: Overlay, Off: off, Len: p.asked.len()})
	}
	return p, nil
}

func noCopy(id chunk.ID) error {
	return status.Errorf(status.NoChunk, "no copy of chunk %v is known", id)
}

// Requests returns the requests that are new since the last call. The caller must call Answer or Fail for each, unless
// the Plan is Done first.
func (p *Plan) Requests() []Request {
	queue := p.queue
	if p.queue = nil; p.done {
		return nil
	}
	return queue
}

// Loc says where a request can be sent.
func (p *Plan) Loc(q Request) wire.ChunkLoc {
	if q.Part == Overlay {
		return *p.loc
	}
	return p.loc.Stripe.Parts[q.Part].Loc()
}

// Read is the message for a request.
func (p *Plan) Read(q Request) *wire.Read {
	loc := p.Loc(q)
	return &wire.Read{
		Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: q.Off, Len: q.Len, Token: loc.Token,
		Sparse: q.Part == Overlay,
	}
}

// Answer takes a reply that has passed Verify. The Plan keeps data, and does not change it.
func (p *Plan) Answer(q Request, filled []wire.Range, data []byte) {
	at, ok := extent(q.Off, q.Len, q.Part == Overlay, filled, len(data))
	if !ok {
		p.Fail(q, misfit(p.Loc(q).Chunk))
		return
	}
	if p.pending--; p.done {
		return
	}
	if q.Part == Overlay {
		for _, r := range filled {
			p.overlay = append(p.overlay, segment{r.Off, data[r.Off-at:][:r.Len]})
		}
		if p.pending == 0 {
			p.findRest()
		}
		return
	}
	v := &p.parts[q.Part]
	if v.pending--; v.pending == 0 {
		v.late = false
	}
	switch {
	case v.err != nil:
	case q.Sums:
		v.sums = data
	default:
		v.stored = append(v.stored, segment{at, data})
	}
	p.advance()
}

// Fail records that no replica has served a request. A part may then be decoded from others; a failure of the overlay
// fails the Plan.
func (p *Plan) Fail(q Request, err error) {
	if p.pending--; p.done {
		return
	}
	switch {
	case q.Part != Overlay:
		v := &p.parts[q.Part]
		if v.pending--; v.err == nil {
			v.err = err
		}
		p.advance()
	case status.CodeOf(err) == status.TooBig && q.Len > sureSparse:
		for off, end := q.Off, q.Off+q.Len; off < end; off += sureSparse {
			p.request(Request{Part: Overlay, Off: off, Len: min(end-off, sureSparse)})
		}
	default:
		p.fail(Overlay, err)
	}
}

// Late notes that a request takes too long. Other parts are asked, and whichever way is complete first counts.
func (p *Plan) Late(q Request) {
	if !p.done && q.Part != Overlay && p.parts[q.Part].pending > 0 {
		p.parts[q.Part].late = true
		p.advance()
	}
}

// Done reports whether the Plan has all bytes, or has failed.
func (p *Plan) Done() bool { return p.done }

// Err returns why the Plan has failed, or nil. It is status.Corrupt only if the return of a chunkserver would not help.
func (p *Plan) Err() error { return p.err }

// Split returns where to cut a failed read whose halves may succeed: one bad block fails the whole request to its part,
// even in rows for which the stripe has enough other parts. at is an offset in the chunk, at a block boundary.
func (p *Plan) Split() (at uint32, ok bool) {
	switch {
	case p.culprit == Overlay:
		return SplitCopies(p.loc, p.asked.from, p.asked.len(), p.err)
	case p.err == nil || p.count((*part).damaged) == 0:
		return 0, false
	}
	return Middle(p.asked.from, p.asked.len())
}

// Culprit is the location, of the overlay or of a part, at which Err arose.
func (p *Plan) Culprit() wire.ChunkLoc { return p.Loc(Request{Part: p.culprit}) }

// Decoded reports whether bytes were computed from parity.
func (p *Plan) Decoded() bool { return p.decoded }

// Mismatch reports whether a part was read whose own checksums are right, but which contradicts the other parts.
func (p *Plan) Mismatch() bool { return p.mismatch }

// CopyTo fills dst with the planned bytes of the chunk from off on. The Plan must be Done without Err.
func (p *Plan) CopyTo(dst []byte, off uint32) {
	if !p.done || p.err != nil {
		panic("BUG: bytes are taken from a read that has none")
	}
	want, next := span{off, off + uint32(len(dst))}, off
	for _, s := range p.rest {
		if s = s.within(want); s.empty() {
			continue
		}
		clear(dst[next-off : s.from-off])
		next = s.to
		for i := range int(p.g.K) {
			for _, seg := range p.parts[i].segments() {
				p.g.Join(dst[s.from-off:s.to-off], s.from, i, seg.data, seg.at)
			}
		}
	}
	clear(dst[next-off:])
	for _, seg := range p.overlay {
		if s := seg.span().within(want); !s.empty() {
			copy(dst[s.from-off:s.to-off], seg.data[s.from-seg.at:])
		}
	}
}

// Plain reports whether the answers hold the planned bytes and hardly more: all have come from the data parts, and no
// other part was asked. The Plan must be Done without Err.
func (p *Plan) Plain() bool {
	return len(p.rest) == 1 && p.rest[0] == p.asked && !p.decoded &&
		p.count(func(v *part) bool { return v.asked != v.need }) == 0
}

// Slices returns the n bytes of the chunk from off on as consecutive slices of the answers, without copying. It leaves
// out bytes that were not planned. The Plan must be Plain.
func (p *Plan) Slices(off, n uint32) [][]byte {
	list := make([][]byte, 0, n/stripe.Unit+1)
	for s := (span{off, off + n}).within(p.asked); !s.empty(); {
		i, at := p.g.Locate(s.from)
		m := min(s.len(), stripe.Unit-at%stripe.Unit)
		list = append(list, p.parts[i].from(at)[:m])
		s.from += m
	}
	return list
}

// findRest works out what the stripe has to give, once the overlay is known.
func (p *Plan) findRest() {
	from := p.asked.from
	slices.SortFunc(p.overlay, func(a, b segment) int { return cmp.Compare(a.at, b.at) })
	for _, seg := range p.overlay {
		p.addRest(from, seg.at)
		from = max(from, seg.span().to)
	}
	p.addRest(from, p.asked.to)
	p.advance()
}

// addRest records that off..end is a hole in the overlay, and so is read from the stripe.
func (p *Plan) addRest(off, end uint32) {
	s := p.loc.Stripe
	for from, to := range stripe.Hidden(s.Hidden).Visible(off, min(end, s.Valid)) {
		p.rest = append(p.rest, span{from, to})
		for i := range int(p.g.K) {
			need := span{p.g.Offset(i, from), p.g.Offset(i, to)}.blocks()
			p.parts[i].need, p.rows = p.parts[i].need.hull(need), p.rows.hull(need)
		}
	}
}

func (p *Plan) request(q Request) {
	p.queue = append(p.queue, q)
	if p.pending++; q.Part != Overlay {
		p.parts[q.Part].pending++
	}
}

func (p *Plan) fail(culprit int, err error) { p.done, p.culprit, p.err = true, culprit, err }
