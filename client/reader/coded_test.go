package reader

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const unit = stripe.Unit

var fourTwo = stripe.Geometry{K: 4, M: 2}

// codedFile is a file of one Bare chunk, with a server for each part and one for an overlay.
type codedFile struct {
	*testFile
	r       *Reader
	data    []byte // what it reads as
	parts   []*testServer
	overlay *testServer

	refused atomic.Pointer[[]byte]
}

func newCodedFile(t *testing.T, g stripe.Geometry, size uint32) *codedFile {
	t.Helper()
	c := &codedFile{data: random(int(size))}
	sums, shards := g.NewSums(0, g.PartSize()), make([][]byte, g.Parts())
	for off := uint32(0); off < size; off += chunk.Block {
		sums.Set(off, chunk.Sum(c.data[off:][:chunk.Block]))
	}
	for i := range shards {
		if shards[i] = make([]byte, g.Offset(0, size)); i < int(g.K) {
			g.Split(shards[i], 0, i, c.data, 0)
		}
	}
	g.Encode(shards)
	for i, shard := range shards {
		s := startServer(t, shard)
		if c.parts = append(c.parts, s); i >= int(g.K) {
			s.mu.Lock()
			s.sumsAt, s.sums = g.PartSize(), sums.Bytes
			s.mu.Unlock()
		}
	}
	other := slices.Clone(c.data[:min(size, 2*blockSize)])
	slices.Reverse(other)
	c.overlay = startServer(t, other)
	c.r, c.testFile = newTestReader(t, func(cfg *Config) {
		cfg.Refused = func(token []byte, _ error) { c.refused.Store(&token) }
	}, append(slices.Clone(c.parts), c.overlay)...)
	s := &wire.Stripe{K: g.K, Valid: size}
	for i := range shards {
		s.Parts = append(s.Parts, wire.Part{Chunk: chunk.ID(100 + i), Replicas: c.loc.Replicas[i : i+1], Token: []byte{1}})
	}
	c.size, c.loc.Stripe, c.loc.Bare, c.loc.Replicas = uint64(size), s, true, c.loc.Replicas[len(shards):]
	return c
}

// overwrite gives the overlay data in some ascending ranges.
func (c *codedFile) overwrite(filled ...wire.Range) {
	c.loc.Bare = false
	c.overlay.fill(filled...)
	for _, g := range filled {
		copy(c.data[g.Off:][:g.Len], c.overlay.data[g.Off:])
	}
}

func (c *codedFile) lose(parts ...int) {
	for _, i := range parts {
		c.loc.Stripe.Parts[i].Replicas = nil
	}
}

func (c *codedFile) check(t *testing.T, off, n int) {
	t.Helper()
	same(t, c.r.read(t, c.testFile, int64(off), n), c.data[off:][:n])
}

func (c *codedFile) try(off int64, n int) error {
	c.Lock()
	rd := c.r.Plan(c.testFile, new(Stream), make([]byte, n), off)
	c.Unlock()
	return rd.Do(bg)
}

// stream reads the file in sequence.
func (c *codedFile) stream(t *testing.T) {
	t.Helper()
	s, p := new(Stream), make([]byte, 512<<10)
	for off := 0; off < len(c.data); off += len(p) {
		c.r.readIn(t, c.testFile, s, p, off)
		same(t, p, c.data[off:][:len(p)])
	}
	s.Close()
	eventually(t, "the file is unpinned", func() bool { return c.pins.Load() == 0 })
}

// traffic adds up what the servers of the parts have done.
func (c *codedFile) traffic() (reads, sumsReads int32, sent int64) {
	for _, s := range c.parts {
		reads, sumsReads, sent = reads+s.reads.Load(), sumsReads+s.sumsReads.Load(), sent+s.sent.Load()
	}
	return reads, sumsReads, sent
}

// hedged reports whether this machine was so slow that a request was late. Counts of requests then say nothing.
func (c *codedFile) hedged() bool { return c.r.met.hedges.Get() > 0 }

// TestCodedRemote: a small read asks one part, and is decoded if that fails.
func TestCodedRemote(t *testing.T) {
	const off = 5*unit + 8192
	for name, fault := range map[string]func(*testServer) (mend func()){
		"well":    func(*testServer) func() { return nil },
		"damaged": func(s *testServer) func() { s.damaged.Store(true); return func() {} },
		"silent":  (*testServer).holdReads,
		"gone":    func(s *testServer) func() { _ = s.srv.Close(); return func() {} },
	} {
		c := newCodedFile(t, fourTwo, blockSize)
		mend := fault(c.parts[1])
		rd, p, told := startRemote(t, c.r, c.testFile, off)
		there := <-told
		if !there {
			if err := rd.Do(bg); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		same(t, p, c.data[off:][:len(p)])
		if reads, _, _ := c.traffic(); there && (reads != 1 || mend != nil) {
			t.Errorf("%s: the bytes are there after %d requests", name, reads)
		}
		if mend != nil {
			if n := c.r.met.degraded.Get(); n != 1 || c.misplaced.Load() != 1 {
				t.Errorf("%s: %d degraded reads, of which the owner knows %d", name, n, c.misplaced.Load())
			}
			mend()
		}
	}
}

// TestOverlay: the stripe shows in the overlay's holes, also where its chunkserver lends its files.
func TestOverlay(t *testing.T) {
	c := newCodedFile(t, fourTwo, 2*blockSize)
	c.r.readsShort(t, &testFile{size: c.size, loc: wire.ChunkLoc{Chunk: 1, Valid: chunk.Size, Replicas: c.loc.Replicas}})
	c.overwrite(wire.Range{Off: 10, Len: 5}, wire.Range{Off: unit - 1, Len: blockSize})
	c.loc.Stripe.Hidden, c.loc.Stripe.Valid = stripe.Hidden(nil).With(20, 22), 30*unit+7
	clear(c.data[20*unit : 22*unit])
	clear(c.data[30*unit+7:])
	c.check(t, 0, 4096)
	c.stream(t)
	c.lose(0, 3)
	c.r.Forget(c.testFile)
	c.check(t, 0, 2*blockSize)

	c.r.cfg.Timeout = time.Millisecond
	c.overlay.refuses.Store(uint32(status.Busy))
	if err := c.try(0, 5); status.CodeOf(err) != status.IO {
		t.Errorf("without the overlay: %v", err)
	}
}

// TestOverlayEvensOutLoad: a run on hard disks takes the overlay from the chunkserver that has less to do.
func TestOverlayEvensOutLoad(t *testing.T) {
	for busy := range 2 {
		c := newCodedFile(t, fourTwo, runShort)
		c.r.Limit(Limits{Cache: 128 << 20})
		c.overwrite()
		c.parts[5].fill()
		c.loc.Replicas = slices.Concat(c.loc.Replicas, c.loc.Stripe.Parts[5].Replicas)
		c.r.cfg.Servers.Get(c.loc.Replicas[busy]).Begin(runShort)
		u := &run{f: c.testFile, stream: new(Stream), spread: true, survey: &survey{width: 4}}
		u.stream.hdd.Store(true)
		for i := range uint64(runShort / blockSize) {
			b, _ := c.r.cache.get(c.testFile, i, blockSize)
			u.blocks = append(u.blocks, b)
		}
		c.r.loadCoded(u, c.loc)
		reads := [...]int32{c.overlay.reads.Load(), c.parts[5].reads.Load()}
		if !c.hedged() && (reads[busy] != 0 || reads[1-busy] != 2) {
			t.Errorf("replica %d is busy, and the requests are %v", busy, reads)
		}
		c.check(t, 0, runShort)
	}
}

// TestPunchOvertakesRead: the bytes of the stripe are not taken through a hole that is newer than the location.
func TestPunchOvertakesRead(t *testing.T) {
	c := newCodedFile(t, fourTwo, blockSize)
	c.overwrite()
	punched, hidden := c.loc, *c.loc.Stripe
	hidden.Hidden, punched.Stripe = stripe.Hidden(nil).With(0, 1), &hidden
	c.next = func() wire.ChunkLoc {
		if c.overlay.reads.Load() == 0 {
			return c.loc
		}
		return punched
	}
	clear(c.data[:unit])
	c.check(t, unit-100, 200)
}

// TestCodedStreams: a stream fetches its own size, and the Sums once if parts are lost.
func TestCodedStreams(t *testing.T) {
	const size = 24 * blockSize
	for _, k := range []struct {
		g    stripe.Geometry
		hdd  bool
		lost []int
	}{
		{fourTwo, false, nil}, {fourTwo, true, []int{1, 3}}, {stripe.Geometry{K: 3, M: 2}, false, []int{0, 3}},
	} {
		c := newCodedFile(t, k.g, size)
		c.r.Limit(Limits{Cache: 128 << 20, Ahead: 16 << 20, AheadHDD: 96 << 20})
		for _, s := range c.parts {
			s.hdd.Store(k.hdd)
		}
		c.lose(k.lost...)
		c.stream(t)
		reads, sumsReads, sent := c.traffic()
		t.Logf("%+v: %d requests, %d for Sums, %.3f times the bytes", k, reads, sumsReads, float64(sent)/size)
		if !c.hedged() && (sent > size+size/5 || int(sumsReads) != min(len(k.lost), 1) || sent/int64(reads) < 2*unit*7/8) {
			t.Errorf("%+v: too much was asked for, or in too small pieces", k)
		}
		if told := c.misplaced.Load() > 0; !c.hedged() && told != (k.lost != nil) {
			t.Errorf("%+v: the owner was told of degraded reads: %v", k, told)
		}
		c.r.disks.mu.Lock()
		for _, d := range c.r.disks.disks {
			if d.blocks != 0 {
				t.Errorf("%+v: a disk is left with %d blocks to read", k, d.blocks)
			}
		}
		c.r.disks.mu.Unlock()
	}
}

// TestSilentPart: a chunkserver that has not answered is left alone until it does.
func TestSilentPart(t *testing.T) {
	c := newCodedFile(t, fourTwo, blockSize)
	release := c.parts[2].holdReads()
	for range 10 {
		c.check(t, unit, 3*unit)
	}
	if n := c.parts[2].reads.Load(); n > 1 && c.r.met.hedges.Get() == 1 {
		t.Errorf("it was asked %d times", n)
	}
	release()
	eventually(t, "it is asked again", func() bool { return !c.r.avoids(c.loc.Stripe.Parts[2].Replicas) })
}

// TestTooFewParts: what is left can be read, and the rest fails.
func TestTooFewParts(t *testing.T) {
	c := newCodedFile(t, fourTwo, blockSize)
	c.r.cfg.Timeout = time.Millisecond
	c.lose(1, 2, 5)
	c.check(t, 3*unit+1, 20000)
	if err := c.try(unit-1, 2); status.CodeOf(err) != status.IO || c.misplaced.Load() == 0 {
		t.Errorf("%v; the location was dropped %d times", err, c.misplaced.Load())
	}
	c.parts[0].refuses.Store(uint32(status.LockedOut))
	if err := c.try(0, 2); !errors.Is(err, status.LockedOut) || c.refused.Load() == nil || len(*c.refused.Load()) == 0 {
		t.Errorf("with a key that is locked out: %v, token %v", err, c.refused.Load())
	}
	c.r.cfg.Timeout, c.loc.Stripe.K = 0, 7
	if _, err := c.r.Filled(bg, c.testFile, 0); status.CodeOf(err) != status.IO {
		t.Errorf("the map of an impossible stripe: %v", err)
	}
}

// TestWrongPartBesideLostOnes: a read without a time limit ends if no chunkserver is away whose return would help.
func TestWrongPartBesideLostOnes(t *testing.T) {
	t.Parallel()
	c := newCodedFile(t, fourTwo, blockSize)
	c.parts[2].flip(0)
	c.lose(0, 5)
	c.r.cfg.Timeout, c.loc.Gone = 0, true
	c.check(t, unit+1, 100)
	if err := c.try(0, 2); status.CodeOf(err) != status.IO {
		t.Errorf("with two lost parts and a wrong one: %v", err)
	}
}

// TestBadBlocksOfSeveralParts: only a block that more than m parts lack is lost.
func TestBadBlocksOfSeveralParts(t *testing.T) {
	c := newCodedFile(t, fourTwo, 2*blockSize)
	c.r.cfg.Timeout = time.Millisecond
	c.lose(0)
	c.parts[1].spoil(chunk.Block, blockSize/4)
	c.parts[4].spoil(2*chunk.Block, blockSize/4)
	c.check(t, 10, 11*unit)
	if err := c.try(blockSize, 2*chunk.Block); status.CodeOf(err) != status.IO {
		t.Errorf("a block that three parts lack: %v", err)
	}
	c.check(t, blockSize+chunk.Block, 100)
}

// TestNoPauseAfterConversion: only the first miss of a chunk is taken for a conversion.
func TestNoPauseAfterConversion(t *testing.T) {
	var next retry
	for i, pause := range []bool{false, true} {
		if next.after(status.NoChunk); (next.wait > 0) != pause {
			t.Errorf("a pause of %v after miss %d", next.wait, i+1)
		}
	}
}

func TestCodedMaps(t *testing.T) {
	c := newCodedFile(t, fourTwo, 8*unit)
	c.parts[0].fill(wire.Range{Len: 100})
	c.parts[2].fill(wire.Range{Off: unit, Len: unit})
	c.overwrite(wire.Range{Off: 50, Len: 100}, wire.Range{Off: 7*unit + 5, Len: 10})
	c.loc.Valid, c.loc.Stripe.Valid = 7*unit+8, 7*unit+8
	expect := func(want ...wire.Range) {
		t.Helper()
		if got, err := c.r.Filled(bg, c.testFile, 0); err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
	expect(wire.Range{Len: 150}, wire.Range{Off: 6 * unit, Len: unit}, wire.Range{Off: 7*unit + 5, Len: 3})
	c.parts[1].refuses.Store(uint32(status.NoChunk))
	expect(wire.Range{Len: 150}, wire.Range{Off: unit, Len: unit}, wire.Range{Off: 5 * unit, Len: 2 * unit},
		wire.Range{Off: 7*unit + 5, Len: 3})
	if c.misplaced.Load() != 1 {
		t.Errorf("the location was dropped %d times before a part counted as full", c.misplaced.Load())
	}
	var cut []byte
	err := c.r.CutOff(bg, c.testFile, 0, 8*unit, func(_ uint32, p []byte) error { cut = append(cut, p...); return nil })
	if err != nil {
		t.Fatal(err)
	}
	same(t, cut, c.data[7*unit+8:][:7])
}

// TestSchedulerOfStripes: a run goes to all disks of its stripe, and the next when one of them has little left. None
// keeps an older run of copies waiting.
func TestSchedulerOfStripes(t *testing.T) {
	const share = spreadAt + 5
	for _, withCopies := range []bool{false, true} {
		var started []*run
		s := scheduler{
			start: func(u *run) { started = append(started, u) }, now: func() int64 { return 1 },
			disks: map[diskID]*diskQueue{},
		}
		v, copies := &survey{width: 2}, new(survey)
		s.surveyed(v, 1, []diskID{{id: 1}, {id: 2}}, 0)
		s.surveyed(copies, 2, []diskID{{id: 1}}, 0)
		first := &run{survey: v, blocks: slices.Repeat([]*block{{}}, 2*share-1)}
		runs, left := []*run{first, {survey: v, blocks: first.blocks}}, spreadAt
		if withCopies {
			runs, left = slices.Insert(runs, 1, &run{survey: copies, blocks: []*block{{}}}), refillAt
		}
		s.add(runs)
		for loaded := range first.blocks {
			want := runs
			if loaded < 2*(share-left) {
				want = runs[:1]
			}
			if !slices.Equal(started, want) {
				t.Fatalf("%d of %d runs are started after %d blocks", len(started), len(runs), loaded)
			}
			s.doneSpread(first)
		}
		if a, b := v.disks[0].blocks, v.disks[1].blocks; a != share+len(runs)-2 || b != share {
			t.Errorf("the disks have %d and %d blocks left to read", a, b)
		}
	}
}
