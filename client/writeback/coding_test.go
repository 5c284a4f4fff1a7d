package writeback

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

type fixedShare int64

func (n fixedShare) Share() int64 { return int64(n) }

func codableLease(index uint32) wire.ChunkLoc {
	return wire.ChunkLoc{
		Index: index, Chunk: chunk.ID(7 + index), Version: 1, Min: 1, Valid: chunk.Size, Fresh: true, Codable: true,
		Replicas: []wire.Replica{{Server: 1}, {Server: 2}},
	}
}

// codableFile returns an empty file whose first chunk has a lease under which it may be coded.
func codableFile() (*File, *Chunk) {
	f := New(&Config{Memory: &pool{}, Patience: 1 << 62, MaxDirty: 1e9, Shares: fixedShare(400 << 20)}, 1, 0, 0)
	w := f.Use(1, 0)
	w.Lease(codableLease(0))
	return &f, w
}

// overStripe returns a file of one chunk that is under lease, and has a stripe of so many bytes and no overlay.
func overStripe(valid uint32) (*File, *Chunk) {
	f, w := codableFile()
	f.Base(chunk.Size, 0)
	loc := codableLease(0)
	loc.Stripe = &wire.Stripe{K: 2, Valid: valid, Parts: []wire.Part{{Chunk: 50}, {Chunk: 51}, {Chunk: 52}}}
	w.Lease(loc)
	return f, w
}

func partsOf(g stripe.Geometry) *wire.PartsReply {
	reply := &wire.PartsReply{K: g.K}
	for i := range g.Parts() {
		reply.Parts = append(reply.Parts, wire.Part{
			Chunk: chunk.ID(100 + i), Replicas: []wire.Replica{{Server: chunk.Server(1 + i)}},
		})
	}
	return reply
}

func expect(t *testing.T, w *Chunk, do Action) *Step {
	t.Helper()
	s := w.Next(1)
	if s.Do != do {
		t.Fatalf("the next step is %d instead of %d", s.Do, do)
	}
	return &s
}

// beginParts takes the steps up to a WriteParts, and returns that.
func beginParts(t *testing.T, w *Chunk, g stripe.Geometry) *Step {
	t.Helper()
	w.GotParts(1, expect(t, w, AskParts), partsOf(g), nil)
	return expect(t, w, WriteParts)
}

// finishParts has the parts written and sealed.
func finishParts(t *testing.T, w *Chunk, s *Step) {
	t.Helper()
	w.PartsWritten(1, s, nil)
	s = expect(t, w, Seal)
	loc, m := w.Loc(), s.Request.(*wire.SealStripe)
	loc.Stripe = &wire.Stripe{K: 2, Valid: m.Length, Parts: []wire.Part{{Chunk: m.Parts[0]}}}
	w.Sealed(1, s, []wire.ChunkLoc{loc}, nil)
}

var oneBlock = make([]byte, BlockSize)

func writeBlocks(f *File, now int64, from, to int) {
	for i := from; i < to; i++ {
		f.Write(now, int64(i)*BlockSize, oneBlock, false)
	}
	f.Changed(now, true)
}

func asksForWork(f *File) bool {
	return slices.ContainsFunc(f.Take(), func(e Effect) bool { return e.Do == Work })
}

// storeParts is what chunkservers make of the writes of an Encoder.
func storeParts(t *testing.T, enc *Encoder) [][]byte {
	t.Helper()
	parts := make([][]byte, len(enc.Parts))
	for b := enc.Next(); b != nil; b = enc.Next() {
		for _, w := range b.Writes {
			m, p := &w.Write, parts[w.Part]
			if m.Create != (p == nil) || int(m.Off) < len(p) || len(w.Data) > BlockSize ||
				m.Chunk != enc.Parts[w.Part].Chunk || chunk.Verify(m.Sums, m.Off, w.Data) >= 0 ||
				(m.What == wire.WriteData) != (int(m.Len) == len(w.Data)) {
				t.Fatalf("part %d of %d bytes gets %d bytes at %d, create %v", w.Part, len(p), m.Len, m.Off, m.Create)
			}
			if p == nil {
				p = make([]byte, 0, enc.partLength(0)+chunk.Blocks*4)
			}
			parts[w.Part] = append(append(p, make([]byte, int(m.Off)-len(p))...), w.Data...)
		}
		b.Release()
	}
	return parts
}

// TestPartsAreTheStripe: with m data parts lost, the others give the bytes that were written, and those fit the
// checksums.
func TestPartsAreTheStripe(t *testing.T) {
	for _, c := range []struct {
		g      stripe.Geometry
		length int
	}{
		{stripe.Geometry{K: 2, M: 1}, 5*BlockSize + 1}, {stripe.Geometry{K: 3, M: 1}, chunk.Size},
		{stripe.Geometry{K: 4, M: 2}, 4*BlockSize + 70000}, {stripe.Geometry{K: 4, M: 2}, 100},
		{stripe.Geometry{K: 16, M: 4}, 9*BlockSize - 4097},
	} {
		g, want := c.g, make([]byte, c.length)
		_, _ = rand.NewChaCha8([32]byte{g.K}).Read(want)
		f, w := codableFile()
		f.cfg.StripeMin = 1
		f.Write(1, 50, want[50:], false)
		f.Write(1, 0, want[:50], false)
		f.Push()
		s := beginParts(t, w, g)
		parts := storeParts(t, s.Encoder)
		n := (g.Offset(0, uint32(c.length)) + chunk.Block - 1) / chunk.Block * chunk.Block
		shards := make([][]byte, g.Parts())
		for i, p := range parts {
			if p == nil {
				t.Fatalf("%v: part %d was not made", c, i)
			}
			if i >= int(g.M) {
				shards[i] = p[:n] // with zeros behind its end
			}
		}
		if err := g.Decode(shards); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, c.length)
		for i := range int(g.K) {
			g.Join(got, 0, i, shards[i], 0)
			sums := g.SumsOf(0, parts[g.Parts()-1][g.PartSize():])
			if !g.Check(sums, i, 0, shards[i]) || !bytes.HasPrefix(shards[i], parts[i]) {
				t.Errorf("%v: part %d does not fit", c, i)
			}
		}
		finishParts(t, w, s)
		if lent := f.memory.(*pool).lent; !bytes.Equal(got, want) || lent != 0 {
			t.Errorf("%v: the same bytes %v, %d buffers are kept", c, bytes.Equal(got, want), lent)
		}
	}
}

// TestStreamIsCodedInWholeChunks: neither age nor short memory break up the chunk of a stream, and the size that the
// background commits covers only what is sealed.
func TestStreamIsCodedInWholeChunks(t *testing.T) {
	const perBlock = 100e6
	f, w := codableFile()
	var ended []wire.LeaseEnd
	committed := func(now int64, blocks int) uint64 {
		m := wire.CommitFile{Size: uint64(blocks) * BlockSize}
		f.Claim()
		f.Compose(now, CommitNews, false, &m)
		f.Committed(now, &m, nil)
		f.Told(&m, m.Size, 0, uint64(blocks)*BlockSize)
		f.Unclaim()
		ended = append(ended, m.Ended...)
		return m.Size
	}
	now, commits := int64(1), 0
	for i := range 63 {
		writeBlocks(f, now, i, i+1)
		now += perBlock
		switch need := f.Look(now, View{W: true, Pressed: true}); {
		case need == NeedSize && committed(now, i+1) == 0:
			commits++
		case need != NeedTime:
			t.Fatalf("after block %d: need %d, size %d", i, need, f.Known())
		}
		if asksForWork(f) {
			t.Fatalf("block %d is not held back", i)
		}
	}
	if writeBlocks(f, now, 63, 64); !asksForWork(f) || commits == 0 {
		t.Fatalf("the full chunk is not coded, or no times were told: %d commits", commits)
	}
	s := beginParts(t, w, simCode)
	f.Use(now, 1).Lease(codableLease(1))
	writeBlocks(f, now, 64, 66)
	if size := committed(now, 66); size != 0 {
		t.Errorf("%d bytes are committed before the seal", size)
	}
	finishParts(t, w, s)
	expect(t, w, Rest)
	if size := committed(now, 66); size != chunk.Size || !f.Undelivered() {
		t.Errorf("%d bytes are committed after the seal; the rest is to follow: %v", size, f.Undelivered())
	}
	if !slices.Equal(ended, []wire.LeaseEnd{{Chunk: 7, Version: 1}}) {
		t.Errorf("leases %+v have ended instead of that of the stripe, unwritten", ended)
	}
}

func TestWhatEndsHoldingBack(t *testing.T) {
	for name, c := range map[string]struct {
		blocks int
		ask    func(f *File)
		next   Action
	}{
		"nothing": {8, func(f *File) { f.Look(700e6, View{W: true, Pressed: true}) }, Rest},
		"a sync":  {8, func(f *File) { f.Push() }, AskParts},
		"a quota": {8, func(f *File) { f.HastenSize(2) }, Rest},
		"a pause": {8, func(f *File) { f.Look(800e6, View{W: true}) }, AskParts},
		"too slow": {2, func(f *File) {
			writeBlocks(f, 1.3e9, 2, 3)
			f.Look(1.3e9, View{W: true})
		}, AskParts},
		"a small share": {8, func(f *File) {
			f.cfg.Shares = fixedShare(16 << 20)
			f.Look(2, View{W: true, Pressed: true})
		}, AskParts},
		"a small share of ample memory": {8, func(f *File) {
			f.cfg.Shares = fixedShare(16 << 20)
			f.Look(2, View{W: true})
		}, Rest},
		"a write that overtakes": {2, func(f *File) { writeBlocks(f, 1, 4, 5) }, Rest},
		"a write far away":       {2, func(f *File) { writeBlocks(f, 1, 40, 41) }, AskParts},
		"no stream":              {0, func(f *File) { writeBlocks(f, 1, 40, 41) }, Send},
		"too short": {0, func(f *File) {
			f.Write(1, 0, oneBlock[1:], false)
			f.Push()
		}, Send},
	} {
		f, w := codableFile()
		writeBlocks(f, 1, 0, c.blocks)
		c.ask(f)
		if started, s := asksForWork(f), w.Next(1); s.Do != c.next || started != (c.next != Rest) {
			t.Errorf("%s: work %v, step %d instead of %d", name, started, s.Do, c.next)
		}
	}
}

// TestFirstBlockAsksForTheLease, and is held back when that allows it.
func TestFirstBlockAsksForTheLease(t *testing.T) {
	f, _ := codableFile()
	f.Write(1, chunk.Size, oneBlock[:100], false)
	f.Look(2, View{W: true, Pressed: true})
	w := f.Chunk(1)
	w.Granted(2, expect(t, w, AskLease), []wire.ChunkLoc{codableLease(1)}, nil)
	expect(t, w, Rest)
}

// TestFailedPartsEndInCopies: the second attempt avoids the server that failed. Then the replicas get the newest bytes,
// and so do those of the next chunk, for a while.
func TestFailedPartsEndInCopies(t *testing.T) {
	f, w := codableFile()
	writeBlocks(f, 1, 0, 2)
	stamp := f.Stamp()
	f.Push()
	s := beginParts(t, w, simCode)
	f.Write(1, 0, bytes.Repeat([]byte{1}, 2*BlockSize), false)
	if parts := storeParts(t, s.Encoder); parts[0][0] != 0 {
		t.Error("a newer write changes what is being coded")
	}
	w.PartsWritten(1, s, []error{nil, status.Closed, nil})
	if f.Settled(stamp) {
		t.Error("a sync does not wait for the bytes that have replaced its own")
	}
	s = expect(t, w, AskParts)
	if exclude := s.Request.(*wire.NewParts).Exclude; !slices.Equal(exclude, []chunk.Server{2}) {
		t.Errorf("servers %v are excluded", exclude)
	}
	w.GotParts(1, s, &wire.PartsReply{}, status.NoServers)
	if s = expect(t, w, Send); len(s.Extents) != 2 || s.Extents[0].Data[0] != 1 || !s.Create {
		t.Errorf("%d extents go to the replicas, create %v", len(s.Extents), s.Create)
	}
	for index, want := range []Action{1: Send, 2: Rest} {
		if index == 0 {
			continue
		}
		now := int64(index) * refusedFor
		f.Look(now, View{W: true})
		next := f.Use(now, uint32(index))
		next.Lease(codableLease(uint32(index)))
		writeBlocks(f, now, 64*index, 64*index+1)
		expect(t, next, want)
	}
}

// TestRefusedSeal: the lease is asked for anew only if there may be a stripe, from a request without an answer.
func TestRefusedSeal(t *testing.T) {
	for unanswered, next := range map[bool]Action{false: AskParts, true: AskLease} {
		f, w := codableFile()
		writeBlocks(f, 1, 0, 2)
		f.Push()
		w.PartsWritten(1, beginParts(t, w, simCode), nil)
		if unanswered {
			w.Sealed(1, expect(t, w, Seal), nil, status.Timeout)
			expect(t, w, Pause)
		}
		w.Sealed(1, expect(t, w, Seal), nil, status.NoChunk)
		expect(t, w, next)
	}
}

// TestSealedAndLost: a stripe that the size covers needs no word of the mount. Behind the size it is cut off.
func TestSealedAndLost(t *testing.T) {
	for known, kept := range map[uint64]bool{2 * BlockSize: true, BlockSize: false} {
		f, w := codableFile()
		f.Base(known, 0)
		writeBlocks(f, 1, 0, 2)
		f.Push()
		finishParts(t, w, beginParts(t, w, simCode))
		expect(t, w, Rest)
		if f.LostW(); len(f.Left()) > 0 || f.RegainedW(known, 0, true) != kept {
			t.Errorf("with a size of %d: chunks %v are looked for, or kept is not %v", known, f.Left(), kept)
		}
	}
}

// TestStripeIsReplacedOnlyByALongerOne: else the bytes go to the overlay.
func TestStripeIsReplacedOnlyByALongerOne(t *testing.T) {
	for blocks, want := range map[int]Action{2: Send, 3: AskParts} {
		f, w := overStripe(3 * BlockSize)
		writeBlocks(f, 1, 0, blocks)
		f.Push()
		expect(t, w, want)
	}
}

// stepsOf lists the Hides and writes of a chunk until it rests.
func stepsOf(w *Chunk) (list []string) {
	for s := w.Next(1); s.Do != Rest; s = w.Next(1) {
		if m, ok := s.Request.(*wire.Hide); ok {
			list = append(list, fmt.Sprintf("hide %d..%d", m.From, m.To))
			w.Hid(1, &s, nil)
		}
		for _, e := range s.Extents {
			list = append(list, fmt.Sprintf("%s %d..%d", []string{"data", "hole", "trim"}[e.What()], e.Off, e.end()))
		}
	}
	return list
}

func TestPunchOverAStripe(t *testing.T) {
	for _, c := range []struct {
		off, end int64
		want     []string
	}{
		{65536, 196608, []string{"hide 1..3", "hole 65536..196608"}},
		{100, 200, []string{"data 100..200"}},
		{65536, 66000, []string{"data 65536..66000"}},
		{60000, 70000, []string{"data 60000..65536", "data 65536..70000"}},
		{100, 140000, []string{"hide 1..2", "data 100..65536", "hole 65536..131072", "data 131072..140000"}},
		{196608, 200000, []string{"hide 3..4", "hole 196608..200000"}},
		{199000, 900000, []string{"data 199000..200000", "hole 200000..900000"}},
		{200000, 200001, []string{"hole 200000..200001"}},
	} {
		f, w := overStripe(200000)
		before := w.Loc().Stripe
		f.Zero(1, c.off, c.end-c.off, nil)
		f.Push()
		if got := stepsOf(w); !slices.Equal(got, c.want) || len(before.Hidden) > 0 {
			t.Errorf("%d..%d: %q; a reader's stripe has changed: %v", c.off, c.end, got, len(before.Hidden) > 0)
		}
	}
}

// TestPunchSentAgainOverAStripe: the chunk was coded while W was lost.
func TestPunchSentAgainOverAStripe(t *testing.T) {
	f, w := leased(0)
	f.Zero(1, 100, 131072-100, nil)
	f.Push()
	accept(f, w)
	f.LostW()
	f.RegainedW(0, 0, true)
	_, coded := overStripe(200000)
	loc := coded.Loc()
	loc.Chunk++
	w.Granted(1, expect(t, w, AskLease), []wire.ChunkLoc{loc}, nil)
	if got := stepsOf(w); !slices.Equal(got, []string{"hide 1..2", "data 100..65536", "hole 65536..131072"}) {
		t.Errorf("%q", got)
	}
}

// TestRenewedLeaseShowsNoMore than the last one did.
func TestRenewedLeaseShowsNoMore(t *testing.T) {
	f, w := overStripe(200000)
	old := w.Loc()
	f.Zero(1, 0, stripe.Unit, nil)
	f.Push()
	w.Hid(1, expect(t, w, Hide), nil)
	f.WasCut(1, 100000, 100000, 1)
	w.Lease(old)
	if s := w.Loc().Stripe; s.Valid != 100000 || !stripe.Hidden(s.Hidden).Has(0) || old.Stripe.Valid != 200000 {
		t.Errorf("valid %d, hidden %x; a reader's stripe has %d", s.Valid, s.Hidden, old.Stripe.Valid)
	}
}

// TestSmallSyncOverAStripe is one write with a note, as with copies.
func TestSmallSyncOverAStripe(t *testing.T) {
	f, w := overStripe(chunk.Size)
	f.Write(1, 0, oneBlock[:4096], false)
	f.Changed(1, false)
	is := wire.Note{Size: chunk.Size, Mtime: 1}
	if !f.SyncLast(is, 2) || f.Flush() != w || !w.Prompt() {
		t.Fatal("the sync needs more than a write")
	}
	if accept(f, w); !f.Durable(f.Stamp()) || f.Awaits(false, is) != ForNothing {
		t.Error("the sync waits for more than the write")
	}
}
