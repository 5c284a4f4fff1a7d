package readplan

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// fault is what is the matter with a part.
type fault int

const (
	well    fault = iota
	slow          // its answers come after they were reported late
	avoided       // and well
	// The following use up the redundancy.
	lost
	failing
	flaky // some requests fail
	silent
	wrongData // with right checksums of its own
	wrongSums
	faults
)

// TestAgainstModel: with at most M bad parts each read succeeds, with more it may fail, and no read has a wrong byte.
func TestAgainstModel(t *testing.T) {
	decoded, mismatches, failed := 0, 0, 0
	for seed := range seeds.Of(t, 150) {
		rng := rand.New(rand.NewPCG(seed, 0))
		g := stripe.Geometry{K: []uint8{2, 3, 4, 5, 8, 16}[rng.IntN(6)], M: uint8(1 + rng.IntN(stripe.MaxM))}
		m := newModel(rng, g, []uint32{0, 7, g.PartSize()/stripe.Unit - 2}[rng.IntN(3)], 2)
		m.change(rng)
		want := m.bytes()
		parts, bad := m.injure(rng)
		for range 10 {
			a, b := m.somewhere(rng), m.somewhere(rng)
			off, n := min(a, b), max(a, b)-min(a, b)
			if rng.IntN(3) == 0 {
				n = min(n, 1+rng.Uint32N(20000))
			}
			p, waits := m.runInAnyOrder(t, rng, parts, off, n)
			switch {
			case waits || p.Err() != nil:
				if failed++; bad <= int(g.M) {
					t.Fatalf("seed %d: %v, faults %v, %d at %d: waits %v, %v", seed, g, parts, n, off, waits, p.Err())
				}
			case !right(p, off, rng.Uint32N(n+1), want[off-m.from:][:n]):
				t.Fatalf("seed %d: %v, faults %v: %d bytes at %d are wrong", seed, g, parts, n, off)
			case p.Mismatch():
				mismatches++
			case p.Decoded():
				decoded++
			}
		}
	}
	if !seeds.Replay() && (decoded == 0 || mismatches == 0 || failed == 0) {
		t.Errorf("%d reads decoded, %d met a wrong part, %d failed: a case is not covered", decoded, mismatches, failed)
	}
}

// injure draws a fault for each part, and counts those that use up redundancy. Only parity is wrong: a data part that
// is read directly has no check but its own checksums.
func (m *model) injure(rng *rand.Rand) (parts []fault, bad int) {
	parts, bad = make([]fault, len(m.parts)), rng.IntN(int(m.g.M)+2)
	for n, i := range rng.Perm(len(parts)) {
		switch {
		case n >= bad:
			parts[i] = []fault{well, well, well, slow, avoided}[rng.IntN(5)]
		case i < int(m.g.K):
			parts[i] = lost + fault(rng.IntN(int(wrongData-lost)))
		default:
			parts[i] = lost + fault(rng.IntN(int(faults-lost)))
		}
		switch parts[i] {
		case lost:
			m.loc.Stripe.Parts[i].Replicas = nil
		case wrongData:
			m.spoil(i)
		case wrongSums:
			m.tables[i] = randomBytes(rng, uint32(len(m.tables[i])))
		}
	}
	return parts, bad
}

// runInAnyOrder carries a read out; waits: it is left with requests to silent parts.
func (m *model) runInAnyOrder(t *testing.T, rng *rand.Rand, parts []fault, off, n uint32) (p *Plan, waits bool) {
	t.Helper()
	p, err := New(&m.loc, off, n, Options{
		Avoid: func(i int) bool { return parts[i] == avoided },
		Alloc: func(n int) []byte { return bytes.Repeat([]byte{0xdd}, n) },
	})
	if err != nil {
		t.Fatal(err)
	}
	var open []Request
	seen, late := map[Request]bool{}, map[Request]bool{}
	for !p.Done() {
		for _, q := range p.Requests() {
			if seen[q] || q.Len == 0 || q.Len > wire.MaxData {
				t.Fatalf("%+v is asked twice, or is impossible", q)
			}
			seen[q], open = true, append(open, q)
		}
		if len(open) == 0 {
			return p, true
		}
		i, is := rng.IntN(len(open)), well
		q := open[i]
		if q.Part != Overlay {
			is = parts[q.Part]
		}
		if is == slow && !late[q] {
			late[q] = true
			p.Late(q)
			continue
		}
		switch open = slices.Delete(open, i, i+1); {
		case is == silent:
			p.Late(q)
		case is == failing, is == flaky && rng.IntN(2) == 0:
			p.Fail(q, status.Closed)
		case q.Part == Overlay && q.Len > sureSparse && rng.IntN(4) == 0:
			p.Fail(q, status.TooBig)
		default:
			filled, data := m.serve(q)
			p.Answer(q, filled, data)
		}
	}
	return p, false
}

func fourTwo() *model {
	return newModel(rand.New(rand.NewPCG(1, 1)), stripe.Geometry{K: 4, M: 2}, 0, 2)
}

func (m *model) plan(t *testing.T, off, n uint32) *Plan {
	t.Helper()
	p, err := New(&m.loc, off, n, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func none(Request) error { return nil }

func TestRequests(t *testing.T) {
	const u, b = stripe.Unit, chunk.Block
	sums := func(part int, rows uint32) Request { return Request{part, 16 << 20, rows * 256, true} }
	data := func(part int, off, n uint32) Request { return Request{Part: part, Off: off, Len: n} }
	rng := rand.New(rand.NewPCG(2, 2))
	lose := func(m *model) { m.loc.Stripe.Parts[1].Replicas = nil }
	for _, c := range []struct {
		name   string
		change func(*model)
		off, n uint32
		want   []Request
	}{
		{"small", func(*model) {}, 5*u + 10, 100, []Request{data(1, u, b)}},
		{"small, another part lost", lose, 10, 100, []Request{data(0, 0, b)}},
		{"small, degraded", lose, u + b, b,
			[]Request{data(0, b, b), data(2, b, b), data(3, b, b), data(4, b, b), sums(4, 1)}},
		{"rows, degraded", lose, 0, 8 * u,
			[]Request{data(0, 0, 2*u), data(2, 0, 2*u), data(3, 0, 2*u), data(4, 0, 2*u), sums(4, 2)}},
		{"all in the overlay", func(m *model) { m.write(rng, wire.Range{Len: u}) }, 5, 9, []Request{data(Overlay, 5, 9)}},
		{"half in the overlay", func(m *model) { m.write(rng, wire.Range{Len: u}) }, 0, 2 * u,
			[]Request{data(Overlay, 0, 2*u), data(1, 0, u)}},
		{"hidden", func(m *model) { m.loc.Stripe.Hidden = stripe.Hidden(nil).With(0, 2) }, 0, 2 * u, nil},
		{"cut", func(m *model) { m.loc.Stripe.Valid = u }, u, u, nil},
	} {
		m := fourTwo()
		c.change(m)
		p := m.plan(t, c.off, c.n)
		if got := m.run(p, none); !slices.Equal(got, c.want) || !right(p, c.off, 0, m.bytes()[c.off:][:c.n]) {
			t.Errorf("%s: wrong bytes, or requests %v instead of %v", c.name, got, c.want)
		}
	}
}

// TestWrongDataPart: a data part that spoils what is decoded is found, and is computed as well.
func TestWrongDataPart(t *testing.T) {
	for _, n := range []uint32{100, 7 * stripe.Unit} {
		m := fourTwo()
		m.loc.Stripe.Parts[0].Replicas = nil
		m.spoil(2)
		p := m.plan(t, 3, n)
		if m.run(p, none); p.Err() != nil || !p.Mismatch() || !right(p, 3, 0, m.coded[3:][:n]) {
			t.Errorf("%d bytes with a lost and a wrong part: %v", n, p.Err())
		}
		m.spoil(5)
		p = m.plan(t, 3, n)
		if m.run(p, none); status.CodeOf(p.Err()) != status.NoChunk { // the lost one may return
			t.Errorf("%d bytes with a lost and two wrong parts: %v", n, p.Err())
		}
		m.loc.Gone = true
		p = m.plan(t, 3, n)
		if m.run(p, none); status.CodeOf(p.Err()) != status.Corrupt || Lost(&m.loc) {
			t.Errorf("%d bytes when the lost one will not return: %v", n, p.Err())
		}
	}
}

func TestErrors(t *testing.T) {
	for _, c := range []struct {
		fail    map[int]error
		want    status.Code
		culprit chunk.ID
	}{
		{map[int]error{Overlay: status.Closed}, status.Closed, 1},
		{map[int]error{0: status.Corrupt, 1: status.Corrupt, 2: status.Corrupt}, status.Corrupt, 100},
		{map[int]error{0: status.Corrupt, 1: status.Closed, 2: status.Corrupt}, status.Closed, 101},
		{map[int]error{0: status.Closed, 1: status.BadToken, 2: status.LockedOut}, status.LockedOut, 102},
	} {
		m := fourTwo()
		m.write(rand.New(rand.NewPCG(3, 3)))
		p := m.plan(t, 0, 100)
		m.run(p, func(q Request) error { return c.fail[q.Part] })
		if status.CodeOf(p.Err()) != c.want || p.Culprit().Chunk != c.culprit {
			t.Errorf("%v: %v at %v", c.fail, p.Err(), p.Culprit().Chunk)
		}
	}
	m := fourTwo()
	m.loc.Bare = false
	if p := m.plan(t, 0, 100); !p.Done() || status.CodeOf(p.Err()) != status.NoChunk {
		t.Errorf("with the overlay away: %v", p.Err())
	}
}

func TestImpossibleLocations(t *testing.T) {
	for i, change := range []func(*wire.Stripe){
		func(s *wire.Stripe) { s.K = 0 },
		func(s *wire.Stripe) { s.K = 6 },
		func(s *wire.Stripe) { s.K = 200 },
		func(s *wire.Stripe) { s.Parts = nil },
		func(s *wire.Stripe) { s.Valid = chunk.Size + 1 },
		func(s *wire.Stripe) { s.Hidden = []byte{1} },
	} {
		loc := wire.ChunkLoc{Valid: chunk.Size, Bare: true, Stripe: &wire.Stripe{K: 4, Valid: 9, Parts: make([]wire.Part, 6)}}
		change(loc.Stripe)
		_, _, direct := Direct(&loc, 0, 1)
		if _, err := New(&loc, 0, 1, Options{}); status.CodeOf(err) != status.BadMessage || direct {
			t.Errorf("case %d: %v, direct %v", i, err, direct)
		}
	}
}

func TestVerify(t *testing.T) {
	data := []byte("0123456789")
	for _, c := range []struct {
		filled []wire.Range
		data   []byte
		ok     bool
	}{
		{nil, nil, true},
		{[]wire.Range{{Off: 4090, Len: 2}, {Off: 4097, Len: 3}}, data, true},
		{nil, data, false}, // from a chunkserver that does not know sparse reads
		{[]wire.Range{{Off: 4090, Len: 9}}, data, false},
		{[]wire.Range{{Off: 3999, Len: 10}}, data, false},
		{[]wire.Range{{Off: 4195, Len: 10}}, data, false},
		{[]wire.Range{{Off: 4090, Len: 8}, {Off: 4092, Len: 8}}, data, false},
		{[]wire.Range{{Off: 4090, Len: 1<<32 - 1}, {Off: 4095, Len: 5}}, data, false},
	} {
		reply := wire.ReadReply{Filled: c.filled, Sums: chunk.AppendSums(nil, 4090, c.data)}
		if len(c.filled) > 0 {
			reply.Sums = chunk.AppendSums(nil, c.filled[0].Off, c.data)
		}
		if err := Verify(&wire.Read{Off: 4000, Len: 200, Sparse: true}, &reply, c.data); (err == nil) != c.ok {
			t.Errorf("%v with %d bytes: %v", c.filled, len(c.data), err)
		}
	}
}

func TestDirect(t *testing.T) {
	const u = stripe.Unit
	m := fourTwo()
	m.loc.Stripe.Hidden, m.loc.Stripe.Valid = stripe.Hidden(nil).With(2, 3), 7*u+10
	if part, at, ok := Direct(&m.loc, 5*u+7, u-7); !ok || part != 1 || at != u+7 {
		t.Errorf("part %d at %d: %v", part, at, ok)
	}
	for _, r := range []wire.Range{{Off: u - 1, Len: 2}, {Off: 2 * u, Len: 1}, {Off: 7 * u, Len: 11}} {
		if _, _, ok := Direct(&m.loc, r.Off, r.Len); ok {
			t.Errorf("%+v is read from one part", r)
		}
	}
	m.loc.Bare = false
	if _, _, ok := Direct(&m.loc, 0, 1); ok {
		t.Error("the overlay is passed over")
	}
}

func TestFilled(t *testing.T) {
	const u = stripe.Unit
	m := fourTwo()
	m.loc.Stripe.Hidden, m.loc.Stripe.Valid = stripe.Hidden(nil).With(5, 6), 9*u+10
	got := Filled(&m.loc,
		[]wire.Range{{Off: 2*u - 1, Len: 5}, {Off: 5 * u, Len: 7}, {Off: 20 * u, Len: 1}},
		[][]wire.Range{{{Off: u - 3, Len: 6}}, Unknown(), nil, {{Off: u, Len: 1<<32 - 1}}})
	want := []wire.Range{
		{Off: u - 3, Len: u + 7}, {Off: 4 * u, Len: 3}, {Off: 5 * u, Len: 7}, {Off: 7 * u, Len: u}, {Off: 9 * u, Len: 10},
		{Off: 20 * u, Len: 1},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, not %v", got, want)
	}
}
