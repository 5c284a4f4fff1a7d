package recode

import (
	"maps"
	"slices"
	"testing"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var (
	ec21 = stripe.Geometry{K: 2, M: 1}
	ec31 = stripe.Geometry{K: 3, M: 1}
	ec32 = stripe.Geometry{K: 3, M: 2}
	ec82 = stripe.Geometry{K: 8, M: 2}
)

// codedScene has a stripe with data in its first n bytes.
func codedScene(t testing.TB, g stripe.Geometry, n uint32) *scene {
	s := newScene(t, 1)
	s.code(g, s.image(wire.Range{Len: n}))
	return s
}

func TestWrongPartsAreFound(t *testing.T) {
	const size = 7*stripe.Unit + 100
	foreign := func(s *scene, part int) { s.replace(part, s.image(wire.Range{Len: size}).coded(ec32)[part]) }
	for name, c := range map[string]struct {
		g     stripe.Geometry
		harm  func(*scene)
		wrong []int // nil: the order fails
	}{
		"data":                    {ec31, func(s *scene) { s.spoil(1, 70000) }, []int{1}},
		"table":                   {ec31, func(s *scene) { s.spoil(3, ec31.PartSize()+5) }, []int{3}},
		"table of an empty row":   {ec31, func(s *scene) { s.spoil(3, ec31.PartSize()+9000) }, []int{3}},
		"data that is missing":    {ec31, func(s *scene) { s.replace(0, image{}) }, []int{0}},
		"two in different rows":   {ec31, func(s *scene) { s.spoil(0, 0); s.spoil(1, stripe.Unit) }, []int{0, 1}},
		"two in one row":          {ec32, func(s *scene) { s.spoil(0, 0); s.spoil(2, 9) }, []int{0, 2}},
		"data and parity":         {ec32, func(s *scene) { s.spoil(0, 0); s.spoil(3, 0) }, []int{0, 3}},
		"parity that is needed":   {ec32, func(s *scene) { s.lose(1); s.spoil(3, 0) }, []int{3}},
		"data beside a lost part": {ec32, func(s *scene) { s.lose(1); s.spoil(2, 0) }, []int{2}},
		"data of another chunk":   {ec32, func(s *scene) { foreign(s, 1) }, []int{1}},
		"parity of another chunk": {ec32, func(s *scene) { foreign(s, 3) }, []int{3}},
		"empty parity":            {ec32, func(s *scene) { s.lose(0); s.replace(3, image{}) }, []int{3}},

		"too many in one row":      {ec31, func(s *scene) { s.spoil(0, 0); s.spoil(1, 0) }, nil},
		"nothing to spare":         {ec31, func(s *scene) { s.lose(0); s.spoil(3, 0) }, nil},
		"the only parity is empty": {ec31, func(s *scene) { s.replace(3, image{}) }, nil},
		"a later row is undecided": {ec31, func(s *scene) {
			s.spoil(2, 0)
			s.spoil(0, stripe.Unit)
			s.spoil(1, stripe.Unit)
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := codedScene(t, c.g, size)
			c.harm(s)
			for _, m := range []*wire.Recode{s.toCopies(), s.toStripe(c.g), s.toStripe(ec21), s.toParts(0, 3)} {
				if c.wrong == nil {
					s.fails(m, status.Corrupt)
				} else {
					s.succeeds(m, c.wrong...)
				}
			}
		})
	}
}

// A row with one unit of data, and a parity part that says something else of that unit, can be read in two ways.
func TestParityDoesNotOutvoteData(t *testing.T) {
	s := codedScene(t, ec21, 5000)
	s.replace(2, image{})
	s.fails(s.toCopies(), status.Corrupt)

	s = codedScene(t, ec32, 5000)
	s.replace(3, s.image(wire.Range{Len: 5000}).coded(ec32)[3])
	s.succeeds(s.toCopies(), 3)
	s.lose(0)
	s.fails(s.toCopies(), status.Corrupt)
}

func TestWithoutTable(t *testing.T) {
	s := codedScene(t, ec32, 4*stripe.Unit)
	s.fault = func(k call) error {
		if k.what == "read" && k.Off >= ec32.PartSize() {
			return status.Corrupt
		}
		return nil
	}
	s.succeeds(s.toParts(3, 4))
	s.fails(s.toParts(0), status.Corrupt) // it may be replaced for being wrong
	s.lose(1)
	s.fails(s.toCopies(), status.Corrupt) // what parity gives could not be checked
}

func TestBadSectorsInDifferentRows(t *testing.T) {
	s := codedScene(t, ec21, 4*ioSize)
	s.fault = func(k call) error {
		if k.id == s.ids(0)[0] && k.what == "read" && k.Off == 0 || k.id == s.ids(1)[0] && k.Off == ioSize {
			return status.Corrupt
		}
		return nil
	}
	if res := s.succeeds(s.toParts(0)); res.Decoded != 2*ioSize || res.Rebuilt != 2*ioSize || res.Coded != 0 {
		t.Errorf("%+v", res)
	}
}

func TestMissingIsNoHole(t *testing.T) {
	s := codedScene(t, ec31, 100)
	s.lose(0, 3) // those that are left have no data
	s.fails(s.toCopies(), status.NoChunk)
	s.fails(s.toParts(0, 3), status.NoChunk)

	s = codedScene(t, ec31, 100)
	s.overwrite(wire.Range{Off: 10, Len: 5})
	for _, what := range []string{"map", "read"} {
		s.fault = func(k call) error {
			if k.id == s.loc.Chunk && k.what == what {
				return status.DiskFailed
			}
			return nil
		}
		s.fails(s.toStripe(ec31), status.NoChunk)
	}
	s.fault, s.loc.Replicas = nil, nil
	s.fails(s.toStripe(ec31), status.NoChunk)
	s.succeeds(s.toParts(0)) // which needs no overlay
}

func TestStripeThatDoesNotShowIsNotNeeded(t *testing.T) {
	s := codedScene(t, ec21, 3*stripe.Unit)
	s.cutStripe(2 * stripe.Unit)
	s.hide(0, 1)
	s.overwrite(wire.Range{Off: stripe.Unit - 1, Len: stripe.Unit + 1})
	s.lose(0, 1, 2)
	s.succeeds(s.toStripe(ec21))
}

func TestMalformedMap(t *testing.T) {
	for _, filled := range [][]wire.Range{
		{{Off: 5}}, {{Off: chunk.Size, Len: 1}}, {{Off: 9, Len: 1}, {Off: 0, Len: 1}}, {{Off: 2, Len: 1<<32 - 1}},
	} {
		s := newScene(t, 1)
		s.overwrite()
		s.put(wire.Part{Chunk: s.loc.Chunk, Replicas: s.loc.Replicas}, stored{filled: filled})
		s.fails(s.toCopies(), status.BadMessage)
	}
}

// One source that fails once costs nothing. A target that does so is named.
func TestFailureAtEachCall(t *testing.T) {
	s := codedScene(t, ec32, 4*stripe.Unit)
	s.overwrite(wire.Range{Off: 100, Len: 5000}, wire.Range{Off: chunk.Size - 10, Len: 10})
	for _, m := range []*wire.Recode{s.toStripe(ec32), s.toStripe(ec82), s.toCopies(), s.toParts(1, 4)} {
		s.fault = nil
		s.succeeds(m)
		for n, failing := range slices.Clone(s.calls) {
			s.fault = func(call) error {
				if len(s.calls) == n+1 {
					return status.NoSpace
				}
				return nil
			}
			if failing.what == "map" || failing.what == "read" {
				s.succeeds(m)
			} else if r := s.run(m).Reply; status.Code(r.Code) != status.NoSpace || r.Failed != failing.server {
				t.Fatalf("%+v has failed: %+v", failing, r)
			}
		}
	}
}

func TestMalformedOrders(t *testing.T) {
	for name, spoil := range map[string]func(m *wire.Recode){
		"kind":               func(m *wire.Recode) { m.What = 4 },
		"k":                  func(m *wire.Recode) { m.K = 0 },
		"no parity":          func(m *wire.Recode) { m.To = m.To[:3] },
		"k of the source":    func(m *wire.Recode) { m.From.Stripe.K = 9 },
		"bare, no stripe":    func(m *wire.Recode) { m.From.Stripe = nil },
		"no number":          func(m *wire.Recode) { m.To[1].Chunk = 0 },
		"no server":          func(m *wire.Recode) { m.To[1].Replicas = nil },
		"two servers":        func(m *wire.Recode) { m.To[1].Replicas = slices.Repeat(m.To[1].Replicas, 2) },
		"number twice":       func(m *wire.Recode) { m.To[1].Chunk = m.To[0].Chunk },
		"number of a source": func(m *wire.Recode) { m.To[1].Chunk = m.From.Stripe.Parts[0].Chunk },
		"copies of many":     func(m *wire.Recode) { m.What = wire.RecodeCopies },
		"too few to rebuild": func(m *wire.Recode) { m.What, m.To = wire.RecodeParts, m.To[:2] },
		"nothing to rebuild": func(m *wire.Recode) { m.What, m.To = wire.RecodeParts, make([]wire.Part, 5) },
	} {
		t.Run(name, func(t *testing.T) {
			s := codedScene(t, ec32, 1)
			m := s.toStripe(ec32)
			spoil(m)
			if s.fails(m, status.BadMessage); len(s.calls) > 0 {
				t.Errorf("calls: %v", s.calls)
			}
		})
	}
}

func TestWorkFollowsData(t *testing.T) {
	s := newScene(t, 1)
	s.overwrite(wire.Range{Off: 0, Len: 10}, wire.Range{Off: chunk.Size - 10, Len: 10})
	s.cfg.Self = s.loc.Replicas[1].Server
	res := s.succeeds(s.toStripe(ec82))
	if _, read := s.count("read"); read != 2*chunk.Block || res.Coded != (2+2*4)*chunk.Block || s.peak > 1<<20 {
		t.Errorf("%d bytes are read, %d written, and %d allocated", read, res.Coded, s.peak)
	}
	if s.calls[0].server != s.cfg.Self {
		t.Errorf("the own replica is not asked first: %+v", s.calls[0])
	}
}

// A full chunk is read once, and each part in runs of 8 MiB.
func TestFullChunk(t *testing.T) {
	s, data := newScene(t, 1), image{}
	pool := s.bytes(chunk.Blocks + chunk.Block)
	for i := range uint32(chunk.Blocks) {
		data[i] = pool[i:][:chunk.Block]
	}
	g := stripe.Geometry{K: 5, M: 1} // its last row is padded
	s.code(g, data)
	s.lose(4)
	s.overwrite(wire.Range{Off: runSize - 5, Len: 10})
	s.succeeds(s.toStripe(g))
	runs := 0
	for i, k := range s.calls {
		if k.what == "read" && k.id == s.ids(0)[0] && s.calls[i-1].id != k.id {
			runs++
		}
	}
	if _, read := s.count("read"); runs != 2 || read > chunk.Size+2*uint64(g.Row()) {
		t.Errorf("%d bytes are read, a part in %d runs", read, runs)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	s := newScene(t, 1)
	for from := range uint64(60) {
		s.code(geometry(from), nil)
		orders := []*wire.Recode{s.toCopies(), s.toParts(0)}
		for to := range uint64(60) {
			orders = append(orders, s.toStripe(geometry(to)))
		}
		for _, m := range orders {
			for _, limit := range []int64{16 << 20, 64 << 20, MaxMemory} {
				if n := Memory(m, limit); n == 0 || n > limit {
					t.Fatalf("%v to %d of %d parts takes %d bytes of %d", geometry(from), m.K, len(m.To), n, limit)
				}
			}
		}
		clear(s.chunks)
	}
}

// Blocks that are copied whole keep their checksums, so a byte that changes in memory is refused by the target.
func TestChecksumsAreCarried(t *testing.T) {
	src, dst := blocksOf(make([]byte, 3*chunk.Block)), blocksOf(make([]byte, 3*chunk.Block))
	src.sums = []uint32{1, 2, 3}
	dst.take(src, 1, 3*chunk.Block-1)
	if want := []uint32{zeroSum, 2, zeroSum}; !slices.Equal(dst.sums, want) {
		t.Errorf("%x, want %x", dst.sums, want)
	}
}

// flat is a cluster that costs one copy for a read, and nothing for a write.
type flat struct {
	*cluster
	all map[chunk.ID]blocks
}

func (f flat) Map(_ wire.Replica, m *wire.Map) ([]wire.Range, error) {
	return []wire.Range{{Len: f.all[m.Chunk].size()}}, nil
}

func (f flat) Read(_ wire.Replica, m *wire.Read, p []byte) (int, []uint32, error) {
	b := f.all[m.Chunk].cut(m.Off, m.Off+m.Len)
	return copy(p, b.data), b.sums, nil
}

func (f flat) Open(wire.Replica, *wire.Part) (Target, error) { return f, nil }
func (flat) Alloc(n int) []byte                              { return buffer.Get(n) }
func (flat) Free(p []byte)                                   { buffer.Put(p) }
func (flat) Write(*wire.Write, []byte) error                 { return nil }
func (flat) Commit() error                                   { return nil }
func (flat) Close()                                          {}

// BenchmarkFullChunk measures the processor time of an order for 64 MiB in ec(8,2), without disks and sockets.
func BenchmarkFullChunk(b *testing.B) {
	s := newScene(b, 1)
	s.overwrite(wire.Range{Len: chunk.Size})
	code := s.toStripe(ec82)
	s.code(ec82, maps.Clone(s.counts))
	f := flat{s.cluster, map[chunk.ID]blocks{}}
	for at, k := range s.chunks {
		all := blocksOf(k.bytes.read(0, make([]byte, ceil(k.bytes.length(), chunk.Block)*chunk.Block)))
		all.sum()
		f.all[at.id] = all
	}
	run := func(name string, m *wire.Recode) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(chunk.Size)
			for b.Loop() {
				if r := Run(f, m, Config{}).Reply; r.Code != 0 {
					b.Fatal(r.Detail)
				}
			}
		})
	}
	run("code", code)
	run("fold", s.toStripe(ec82))
	s.lose(0)
	run("rebuild", s.toParts(0))
}
