package recode

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// scene is one chunk in a cluster, and a model of its bytes.
type scene struct {
	*cluster
	rand   *rand.Rand
	loc    wire.ChunkLoc
	parts  []image // as they were written
	counts image   // what a mount reads
	cfg    Config
}

func newScene(t testing.TB, seed uint64) *scene {
	s := &scene{cluster: newCluster(t), rand: rand.New(rand.NewPCG(seed, 1)), counts: image{}}
	s.loc = wire.ChunkLoc{Chunk: s.newPart(0).Chunk, Min: 3, Version: 3, Valid: chunk.Size}
	return s
}

func (s *scene) bytes(n uint32) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(s.rand.Uint32()), byte(s.rand.Uint32()), byte(s.rand.Uint32())}).Read(p)
	return p
}

// image returns random bytes in some ranges.
func (s *scene) image(ranges ...wire.Range) image {
	m := image{}
	for _, g := range ranges {
		m.write(g.Off, s.bytes(g.Len))
	}
	return m
}

// code gives the chunk a stripe, and no overlay.
func (s *scene) code(g stripe.Geometry, data image) {
	s.loc.Stripe, s.loc.Bare = &wire.Stripe{K: g.K, Valid: chunk.Size}, true
	s.parts, s.counts = data.coded(g), maps.Clone(data)
	for _, part := range s.parts {
		p := s.newPart(1)
		s.put(p, stored{bytes: part})
		s.loc.Stripe.Parts = append(s.loc.Stripe.Parts, p)
	}
}

// overwrite gives the chunk two replicas with data in some ranges. Some of those are written with zeros.
func (s *scene) overwrite(ranges ...wire.Range) {
	over := image{}
	for i, g := range ranges {
		p := make([]byte, g.Len)
		if i%3 != 2 {
			p = s.bytes(g.Len)
		}
		over.write(g.Off, p)
		s.counts.write(g.Off, p)
	}
	p := s.newPart(2)
	s.put(p, stored{over, joined(ranges)})
	s.loc.Chunk, s.loc.Replicas, s.loc.Bare = p.Chunk, p.Replicas, false
}

func (s *scene) cutStripe(valid uint32) {
	s.loc.Stripe.Valid = valid
	s.counts.erase(valid, chunk.Size)
}

func (s *scene) hide(from, to uint32) {
	s.loc.Stripe.Hidden = stripe.Hidden(s.loc.Stripe.Hidden).With(from, to)
	s.counts.erase(from*stripe.Unit, to*stripe.Unit)
}

// replace changes what a part has. Its checksums stay good.
func (s *scene) replace(part int, m image) { s.put(s.loc.Stripe.Parts[part], stored{bytes: m}) }

// spoil changes one byte of a part.
func (s *scene) spoil(part int, at uint32) {
	p := s.loc.Stripe.Parts[part]
	m := maps.Clone(s.chunks[place{p.Replicas[0].Server, p.Chunk}].bytes)
	b := m.read(at-at%chunk.Block, make([]byte, chunk.Block))[at%chunk.Block]
	m.write(at, []byte{b ^ byte(1+s.rand.IntN(255))})
	s.replace(part, m)
}

func (s *scene) lose(parts ...int) {
	for _, i := range parts {
		s.loc.Stripe.Parts[i].Replicas = nil
	}
}

func (s *scene) ids(parts ...int) (ids []chunk.ID) {
	for _, i := range parts {
		ids = append(ids, s.loc.Stripe.Parts[i].Chunk)
	}
	return ids
}

func (s *scene) toStripe(g stripe.Geometry) *wire.Recode {
	m := &wire.Recode{Epoch: testEpoch, What: wire.RecodeStripe, From: s.loc, K: g.K}
	for range g.Parts() {
		m.To = append(m.To, s.newPart(1))
	}
	return m
}

func (s *scene) toCopies() *wire.Recode {
	return &wire.Recode{Epoch: testEpoch, What: wire.RecodeCopies, From: s.loc, To: []wire.Part{s.newPart(2)}}
}

func (s *scene) toParts(parts ...int) *wire.Recode {
	m := &wire.Recode{Epoch: testEpoch, What: wire.RecodeParts, From: s.loc, To: make([]wire.Part, len(s.parts))}
	for _, i := range parts {
		m.To[i] = s.newPart(1)
	}
	return m
}

// run carries out an order. If that succeeds, the targets must have the bytes of the model.
func (s *scene) run(m *wire.Recode) Result {
	s.t.Helper()
	s.calls, s.peak = nil, 0
	res := Run(s.cluster, m, s.cfg)
	if s.open != 0 || s.held != 0 || s.peak > Memory(m, s.cfg.Memory) {
		s.t.Fatalf("%d targets and %d bytes are left; %d bytes of %d were used", s.open, s.held, s.peak,
			Memory(m, s.cfg.Memory))
	}
	if res.Reply.Code != 0 {
		return res
	}
	want, length := []image{s.counts}, s.counts.length()
	switch m.What {
	case wire.RecodeStripe:
		want = s.counts.coded(stripe.Of(m.K, len(m.To)))
	case wire.RecodeParts:
		want, length = s.parts, 0
	}
	if res.Reply.Length != length {
		s.t.Fatalf("length %d, want %d", res.Reply.Length, length)
	}
	for i, p := range m.To {
		for _, r := range p.Replicas {
			got, ok := s.chunks[place{r.Server, p.Chunk}]
			if !ok || !maps.EqualFunc(got.bytes, want[i], bytes.Equal) {
				s.t.Fatalf("target %d (made: %t) has other bytes in %v than the model in %v",
					i, ok, got.bytes.ranges(), want[i].ranges())
			}
			delete(s.chunks, place{r.Server, p.Chunk})
		}
	}
	return res
}

// succeeds is run for an order that must succeed, and find these parts wrong.
func (s *scene) succeeds(m *wire.Recode, wrong ...int) Result {
	s.t.Helper()
	res := s.run(m)
	if res.Reply.Code != 0 || !slices.Equal(res.Reply.Wrong, s.ids(wrong...)) {
		s.t.Fatalf("%+v, want success and the wrong parts %v", res.Reply, s.ids(wrong...))
	}
	return res
}

// fails is run for an order that must fail without blaming a part or a target, and commit nothing.
func (s *scene) fails(m *wire.Recode, code status.Code) {
	s.t.Helper()
	r := s.run(m).Reply
	if commits, _ := s.count("commit"); status.Code(r.Code) != code || r.Failed != 0 || r.Wrong != nil || commits > 0 {
		s.t.Fatalf("%+v after %d commits, want %v", r, commits, code)
	}
}

// offset draws a byte near a border at which the code has cases.
func (s *scene) offset() uint32 {
	near := []uint32{0, 0, 0, ioSize - stripe.Unit, runSize - 2*stripe.Unit, chunk.Size - 5*stripe.Unit}
	grain := []uint32{1, chunk.Block, stripe.Unit}[s.rand.IntN(3)]
	return (near[s.rand.IntN(len(near))] + s.rand.Uint32N(5*stripe.Unit)) / grain * grain
}

func (s *scene) ranges() []wire.Range {
	list := make([]wire.Range, s.rand.IntN(6))
	for i := range list {
		off := s.offset()
		size := []uint32{1 + s.rand.Uint32N(100), 1 + s.rand.Uint32N(4*stripe.Unit), stripe.Unit}[s.rand.IntN(3)]
		list[i] = wire.Range{Off: off, Len: min(size, chunk.Size-off)}
	}
	return list
}

// geometry returns each geometry once for 60 numbers that follow each other.
func geometry(n uint64) stripe.Geometry {
	const ks, ms = stripe.MaxK - stripe.MinK + 1, stripe.MaxM - stripe.MinM + 1
	return stripe.Geometry{K: stripe.MinK + uint8(n%ks), M: stripe.MinM + uint8(n/ks%ms)}
}

// randomScene has a chunk in any state, and an order for it.
func randomScene(t testing.TB, seed uint64) (*scene, *wire.Recode) {
	s, g := newScene(t, seed), geometry(seed)
	oneIn := func(n int) bool { return s.rand.IntN(n) == 0 }
	if oneIn(2) {
		s.cfg.Memory = runSize + s.rand.Int64N(4<<20)
	}
	if !oneIn(6) {
		s.code(g, s.image(s.ranges()...))
		if oneIn(3) {
			s.cutStripe(s.offset())
		}
		for oneIn(3) {
			from := s.offset() / stripe.Unit
			s.hide(from, from+1+s.rand.Uint32N(3))
		}
	}
	if !s.loc.Bare || oneIn(2) {
		s.overwrite(s.ranges()...)
	}
	if oneIn(3) {
		s.loc.Valid = s.offset()
		s.counts.erase(s.loc.Valid, chunk.Size)
	}
	switch what := s.rand.IntN(4); {
	case what == 0:
		return s, s.toCopies()
	case what == 1:
		return s, s.toStripe(geometry(s.rand.Uint64()))
	case what == 2 && s.parts != nil:
		return s, s.toParts(s.rand.Perm(g.Parts())[:1+s.rand.IntN(int(g.M))]...)
	}
	return s, s.toStripe(g)
}

// eachSeed runs a test for so many seeds.
func eachSeed(t *testing.T, n int, test func(t *testing.T, seed uint64)) {
	for seed := range seeds.Of(t, n) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, seed) }) {
			return
		}
	}
}

// breakPart makes a part fail in one of the ways in which it can. Its table stays readable if it is to.
func (s *scene) breakPart(part int, keepTable bool) {
	p, before := s.loc.Stripe.Parts[part], s.fault
	size := stripe.Of(s.loc.Stripe.K, len(s.parts)).PartSize()
	faults := []error{errGarble, errShort, status.Timeout, status.DiskFailed}
	switch how := s.rand.IntN(len(faults) + 2); {
	case how == len(faults) && !keepTable:
		s.lose(part)
	case how > len(faults) && !keepTable:
		delete(s.chunks, place{p.Replicas[0].Server, p.Chunk})
	default:
		s.fault = func(k call) error {
			if k.id == p.Chunk && k.what == "read" && (!keepTable || k.Off < size) {
				return faults[how%len(faults)]
			}
			if before != nil {
				return before(k)
			}
			return nil
		}
	}
}

// With up to M parts lost, in any way, an order makes the bytes of the model.
func TestModelWithLostParts(t *testing.T) {
	eachSeed(t, 240, func(t *testing.T, seed uint64) {
		s, m := randomScene(t, seed)
		if s.parts != nil {
			g := geometry(seed)
			lost := s.rand.Perm(g.Parts())[:s.rand.IntN(int(g.M)+1)]
			for i, part := range lost { // parts that are rebuilt are not trusted without a table
				s.breakPart(part, m.What == wire.RecodeParts && i == 0 && part >= int(g.K))
			}
		}
		if !s.loc.Bare {
			delete(s.chunks, place{s.loc.Replicas[s.rand.IntN(2)].Server, s.loc.Chunk})
		}
		s.succeeds(m)
	})
}

// Whatever is lost or wrong, an order fails or makes the bytes of the model, and it blames no part that is right. It
// succeeds while two parts are to spare for each that is wrong.
func TestModelWithWrongParts(t *testing.T) {
	eachSeed(t, 240, func(t *testing.T, seed uint64) {
		s, m := randomScene(t, seed)
		if s.parts == nil {
			s.succeeds(m)
			return
		}
		g := geometry(seed)
		order, wrong, lost := s.rand.Perm(g.Parts()), 1+s.rand.IntN(2), s.rand.IntN(int(g.M))
		for _, part := range order[:wrong] {
			_, at := g.Locate(s.offset())
			if blocks := s.parts[part].blocks(); len(blocks) > 0 && s.rand.IntN(4) > 0 {
				at = blocks[s.rand.IntN(len(blocks))] * chunk.Block
			}
			s.spoil(part, at)
		}
		s.lose(order[wrong:][:lost]...)
		r := s.run(m).Reply
		if r.Code != 0 && 2*wrong+lost <= int(g.M) {
			t.Errorf("%v with %d wrong and %d lost parts: %+v", g, wrong, lost, r)
		}
		for _, id := range r.Wrong {
			if !slices.Contains(s.ids(order[:wrong]...), id) {
				t.Errorf("part %v is blamed, and %v are wrong", id, s.ids(order[:wrong]...))
			}
		}
	})
}
