package chunkd

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// stripeCase is four chunkservers, for ec(2,2). The first has chunk 1.
type stripeCase struct {
	t       *testing.T
	m       *testMaster
	servers []*Server
	content []byte
	last    chunk.ID
}

func newStripeCase(t *testing.T, size int, change func(*Config)) *stripeCase {
	c := &stripeCase{t: t, m: newMaster(t), content: data(size, 1), last: 100}
	for range 4 {
		cfg := testConfig(t, c.m)
		if change != nil {
			change(&cfg)
		}
		c.servers = append(c.servers, startWith(t, cfg))
	}
	for _, s := range c.servers {
		ready(t, s)
	}
	use(t, c.servers[0]).write(wire.Write{Chunk: 1, Create: true}, c.content)
	return c
}

// part returns a new number on some servers.
func (c *stripeCase) part(on ...*Server) wire.Part {
	c.last++
	return wire.Part{Chunk: c.last, Replicas: loc(c.last, 1, on...).Replicas}
}

func (c *stripeCase) toStripe(from wire.ChunkLoc) *wire.Recode {
	m := &wire.Recode{Epoch: 7, What: wire.RecodeStripe, From: from, K: 2}
	for _, s := range c.servers {
		m.To = append(m.To, c.part(s))
	}
	return m
}

func (c *stripeCase) first() wire.ChunkLoc {
	l := loc(1, 1, c.servers[0])
	l.Valid = chunk.Size
	return l
}

// order has a server carry out an order, which must end with a code.
func (c *stripeCase) order(s *Server, m *wire.Recode, want status.Code) (reply wire.RecodeReply) {
	c.t.Helper()
	if err := c.m.order(s, m, &reply); err != nil || status.Code(reply.Code) != want {
		c.t.Fatalf("%+v, %v; want %v", reply, err, want)
	}
	return reply
}

// bare is the location of the stripe that an order has made.
func bare(m *wire.Recode) wire.ChunkLoc {
	s := &wire.Stripe{K: m.K, Valid: chunk.Size, Parts: slices.Clone(m.To)}
	return wire.ChunkLoc{Chunk: 2, Min: 1, Version: 1, Valid: chunk.Size, Stripe: s, Bare: true}
}

// wantContent has the last server make copies of a chunk, for itself and for another one, and reads both.
func (c *stripeCase) wantContent(from wire.ChunkLoc) wire.RecodeReply {
	c.t.Helper()
	to := c.part(c.servers[2:]...)
	m := &wire.Recode{Epoch: 7, What: wire.RecodeCopies, From: from, To: []wire.Part{to}}
	reply := c.order(c.servers[3], m, status.OK)
	for _, s := range c.servers[2:] {
		use(c.t, s).want(to.Chunk, wire.PartVersion, 0, append(slices.Clone(c.content), 0, 0, 0))
	}
	return reply
}

func (c *stripeCase) measure(s *Server, ids ...chunk.ID) []uint32 {
	c.t.Helper()
	var reply wire.MeasureReply
	must(c.t, c.m.order(s, &wire.Measure{Epoch: 7, Chunks: ids}, &reply))
	return reply.Bytes
}

func TestRecodeLifeOfAStripe(t *testing.T) {
	const size = 3<<20 + 100
	for name, change := range map[string]func(*Config){
		"ssd":            func(cfg *Config) { cfg.DiskKind = "ssd" },
		"hdd, encrypted": func(cfg *Config) { cfg.DiskKind, cfg.Encrypt = "hdd", link.EncryptAll },
	} {
		t.Run(name, func(t *testing.T) {
			c := newStripeCase(t, size, change)
			coder, code := c.servers[0], c.toStripe(c.first())
			if reply := c.order(coder, code, status.OK); reply.Length != size {
				t.Errorf("%+v", reply)
			}
			var stored uint64
			for i, s := range c.servers {
				id := code.To[i].Chunk
				eventually(t, "the part is reported", func() bool { _, ok := c.m.reported(s, id); return ok })
				stored += uint64(c.measure(s, id)[0])
			}
			if coded := coder.met.codedBytes.Get(); coded != stored || stored < 2*size || stored > 2*size+32<<10 {
				t.Errorf("%d bytes are coded, %d stored", coded, stored)
			}
			if n := coder.met.reads.Load() + coder.met.writes.Load(); n != 1 {
				t.Errorf("%d requests of the coder to itself", n-1)
			}
			conn, err := coder.peers.conn(bg, peerKey{Replica: replicaOf(c.servers[1]), rest: partPeer})
			if err != nil || conn.Encrypted() != (coder.cfg.Encrypt == link.EncryptAll) {
				t.Errorf("the connection for parts does not follow the setting: %v", err)
			}

			from := bare(code)
			from.Bare, from.Replicas = false, []wire.Replica{replicaOf(c.servers[2])}
			use(t, c.servers[2]).write(wire.Write{Chunk: from.Chunk, Create: true, Off: 65000}, data(1000, 2))
			copy(c.content[65000:], data(1000, 2))
			from.Stripe.Hidden = stripe.Hidden(nil).With(3, 5)
			clear(c.content[3*stripe.Unit : 5*stripe.Unit])
			fold := c.toStripe(from)
			c.order(c.servers[1], fold, status.OK)

			from = bare(fold)
			must(t, c.servers[0].Close())
			from.Stripe.Parts[1].Replicas = nil
			rebuild := &wire.Recode{Epoch: 7, What: wire.RecodeParts, From: from}
			rebuild.To = []wire.Part{c.part(c.servers[1]), c.part(c.servers[2]), {}, {}}
			c.order(c.servers[1], rebuild, status.OK)
			if met := c.servers[1].met; met.decodedBytes.Get() < size-2*stripe.Unit || met.rebuiltBytes.Get() == 0 {
				t.Errorf("%d bytes are decoded, %d rebuilt", met.decodedBytes.Get(), met.rebuiltBytes.Get())
			}
			copy(from.Stripe.Parts, rebuild.To[:2])
			if reply := c.wantContent(from); reply.Wrong != nil || c.servers[3].met.decodedBytes.Get() != 0 {
				t.Errorf("the rebuilt parts have not sufficed: %+v", reply)
			}
		})
	}
}

func TestRecodeMakesEmptyParts(t *testing.T) {
	c := newStripeCase(t, 100, nil)
	for _, coder := range c.servers[:2] { // the empty part is another server's, and the own
		code := c.toStripe(c.first())
		c.order(coder, code, status.OK)
		if _, info, err := c.servers[1].shelf.find(code.To[1].Chunk); err != nil || info.Length != 0 {
			t.Errorf("%+v, %v", info, err)
		}
		c.wantContent(bare(code))
	}
	if got := c.measure(c.servers[0], 9, 1); !slices.Equal(got, []uint32{0, 100}) {
		t.Errorf("sizes %v", got)
	}
}

func TestRecodeAroundBadParts(t *testing.T) {
	c := newStripeCase(t, 4*stripe.Unit, nil)
	code := c.toStripe(c.first())
	c.order(c.servers[0], code, status.OK)
	use(t, c.servers[0]).write(wire.Write{Chunk: code.To[0].Chunk, Off: 7}, []byte("other bytes"))
	must(t, c.servers[1].shelf.alive()[0].store.Delete([]chunk.ID{code.To[1].Chunk}))
	if reply := c.wantContent(bare(code)); !slices.Equal(reply.Wrong, []chunk.ID{code.To[0].Chunk}) {
		t.Errorf("%+v", reply)
	}
	if n := c.servers[3].met.wrongParts.Get(); n != 1 {
		t.Errorf("%d wrong parts are counted", n)
	}
}

func TestRecodeAroundFlippedBytes(t *testing.T) {
	c := newStripeCase(t, 6*stripe.Unit, nil)
	code := c.toStripe(c.first())
	c.order(c.servers[0], code, status.OK)
	const inFirst, inSecond = 2*stripe.Unit + chunk.Block, 3*stripe.Unit + 5*chunk.Block // of one row
	damage(t, c.servers[0].cfg.Dirs[0], c.content[inFirst+100:][:64])
	damage(t, c.servers[1].cfg.Dirs[0], c.content[inSecond+100:][:64])
	from := bare(code)
	from.Stripe.Parts[3].Replicas = nil
	c.wantContent(from)

	from.Stripe.Parts[1].Replicas = nil
	m := &wire.Recode{Epoch: 7, What: wire.RecodeCopies, From: from, To: []wire.Part{c.part(c.servers[2])}}
	c.order(c.servers[0], m, status.Corrupt)
	clear(c.content[inFirst:][:chunk.Block])
	clear(c.content[inFirst+stripe.Unit:][:chunk.Block])
	for _, by := range []*Server{c.servers[0], c.servers[3]} { // the bad block is its own, and another one's
		m.Salvage, m.To[0] = true, c.part(c.servers[2])
		if reply := c.order(by, m, status.OK); reply.Zeroed != 2*chunk.Block {
			t.Errorf("%+v", reply)
		}
		use(t, c.servers[2]).want(m.To[0].Chunk, wire.PartVersion, 0, c.content)
	}
}

func TestRecodeHonoursDisks(t *testing.T) {
	c := newStripeCase(t, 100, func(cfg *Config) { cfg.Dirs = append(cfg.Dirs, filepath.Join(t.TempDir(), "disk")) })
	for disk := range 2 {
		code := c.toStripe(c.first())
		for i, s := range c.servers {
			code.To[i].Disks, code.To[i].Strict = diskIDs(s)[disk:][:1], true
		}
		c.order(c.servers[0], code, status.OK)
		for i, s := range c.servers {
			if got := diskWith(t, s, code.To[i].Chunk); got != code.To[i].Disks[0] {
				t.Errorf("part %d is on disk %x, want %x", i, got, code.To[i].Disks)
			}
		}
	}
	for i, s := range c.servers[:2] {
		code := c.toStripe(c.first())
		code.To[i].Disks = []uint64{1} // which no server has
		c.order(c.servers[0], code, status.OK)
		code = c.toStripe(c.first())
		code.To[i].Disks, code.To[i].Strict = []uint64{1}, true
		if reply := c.order(c.servers[0], code, status.DiskFailed); reply.Failed != s.ID() {
			t.Errorf("%+v", reply)
		}
	}
}

func TestRecodeRefusals(t *testing.T) {
	c := newStripeCase(t, 100, nil)
	coder, code := c.servers[0], c.toStripe(c.first())
	c.order(coder, code, status.OK)
	c.order(coder, code, status.StaleVersion) // a number is used once

	code = c.toStripe(c.first())
	code.From.Min, code.From.Version = 2, 2
	c.order(coder, code, status.StaleVersion)

	code = c.toStripe(c.first())
	code.Epoch = 6
	wantCode(t, c.m.order(coder, code, &wire.RecodeReply{}), status.OldEpoch)
	wantCode(t, c.m.order(coder, &wire.Measure{Epoch: 6}, &wire.MeasureReply{}), status.OldEpoch)

	code.Epoch = 7
	must(t, c.servers[2].fence.StoreEpoch(8))
	if reply := c.order(coder, code, status.OldEpoch); reply.Failed != 0 {
		t.Errorf("%+v", reply)
	}
	_, _, err := coder.shelf.find(code.To[0].Chunk)
	wantCode(t, err, status.NoChunk)
	must(t, coder.fence.begin(code.To[0].Chunk)) // the order has let go of it
}

// A chunk may have more runs than a message holds. Its holes count all the same: the stripe shows through them.
func TestMoreRunsThanAMessageHolds(t *testing.T) {
	const runs = replica.SureSparse/2 + 1
	c := newStripeCase(t, 3*runs, nil)
	code := c.toStripe(c.first())
	c.order(c.servers[0], code, status.OK)
	from, holder := bare(code), c.servers[0]
	from.Bare, from.Replicas = false, []wire.Replica{replicaOf(holder)}
	for i := range uint32(runs) {
		w := segment.Write{Chunk: from.Chunk, Version: 1, Create: true, Off: 3 * i, Len: 2, Data: []byte{1, 0}}
		w.More = i < runs-1
		_, err := holder.shelf.alive()[0].store.Write(w)
		must(t, err)
		copy(c.content[w.Off:], w.Data)
	}
	u, token := use(t, holder), sign(wire.Token{Chunk: from.Chunk, Version: 1})
	u.expect("the map", &wire.Map{Chunk: from.Chunk, Version: 1, Token: token}, status.TooBig)
	u.expect("a sparse read", &wire.Read{Chunk: from.Chunk, Version: 1, Len: 3 * runs, Token: token, Sparse: true},
		status.TooBig)

	// One request reads 65,536 runs, for which a busy machine may need more than copyTimeout. The holder then makes the
	// copy: reads of its own disk have no timeout.
	m := &wire.Recode{Epoch: 7, What: wire.RecodeCopies, From: from, To: []wire.Part{c.part(c.servers[2])}}
	var reply wire.RecodeReply
	began := time.Now()
	must(t, c.m.order(c.servers[3], m, &reply))
	if status.Code(reply.Code) != status.OK {
		if time.Since(began) < copyTimeout || latency.Enforced() {
			t.Fatalf("%+v", reply)
		}
		m.To[0] = c.part(c.servers[2])
		c.order(holder, m, status.OK)
	}
	use(t, c.servers[2]).want(m.To[0].Chunk, wire.PartVersion, 0, append(c.content, 0, 0, 0))
}

func TestMapByReading(t *testing.T) {
	s := start(t, newMaster(t))
	want := []wire.Range{{Off: 5, Len: 10}, {Off: replica.SureSparse, Len: 7}, {Off: chunk.Size - 1, Len: 1}}
	for _, g := range want {
		use(t, s).write(wire.Write{Chunk: 1, Create: true, Off: g.Off}, make([]byte, g.Len))
	}
	m := &wire.Map{Chunk: 1, Version: 1, Token: s.tokens.own(1, 0, 1, 7)}
	if got, err := (&fetcher{s: s}).mapByReading(bg, replicaOf(s), m); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

// A target that has started anew may have lost writes that it had accepted, so nothing goes on over a new connection.
func TestRecodeKeepsToOneConnection(t *testing.T) {
	c := newStripeCase(t, 100, nil)
	coder, to := c.servers[0], replicaOf(c.servers[1])
	r := &recoder{h: &orderHost{fence: coder.fence, s: coder, ctx: bg}, epoch: 7}
	target, err := r.Open(to, &wire.Part{Chunk: 5})
	must(t, err)
	must(t, target.Write(&wire.Write{Chunk: 5, Min: 1, Version: 1, Epoch: 7, What: wire.WriteTrim, Create: true}, nil))
	coder.peers.abort(to, status.Closed)
	wantCode(t, target.Commit(), status.Closed)
}

// With memory for one order at a time, servers that all write to each other finish many.
func TestRecodeToEachOtherWithLittleMemory(t *testing.T) {
	c := newStripeCase(t, 300<<10, func(cfg *Config) { cfg.Memory = func() int64 { return 1 << 20 } })
	var wg sync.WaitGroup
	for i := range 24 {
		code := c.toStripe(c.first())
		wg.Go(func() {
			var reply wire.RecodeReply
			if err := c.m.order(c.servers[i%4], code, &reply); err != nil || reply.Code != 0 {
				t.Errorf("%+v, %v", reply, err)
			}
		})
	}
	wg.Wait()
	for _, s := range c.servers {
		if n := s.recoding.inUse(); n != 0 {
			t.Errorf("%d bytes are still in use", n)
		}
	}
}

func TestRecodeEndsWithItsConnection(t *testing.T) {
	c := newStripeCase(t, 100, nil)
	coder, code := c.servers[0], c.toStripe(c.first())
	must(t, coder.recoding.acquire(bg, maxRecoding))
	c.m.mu.Lock()
	conn := c.m.conns[coder.ID()]
	c.m.mu.Unlock()
	conn.Start(code, nil, func(r *link.Reply) { r.Free() })
	eventually(t, "the order waits for memory", func() bool { return len(coder.recoding.turn) == 1 })
	conn.Close()
	eventually(t, "the order has ended", func() bool { return coder.met.queue.Load() == 0 })
	_, _, err := coder.shelf.find(code.To[0].Chunk)
	wantCode(t, err, status.NoChunk)
}

func TestBudget(t *testing.T) {
	b := newBudget(func() int64 { return 10 })
	must(t, b.acquire(bg, 11)) // alone, it may be more than all
	b.release(11)
	must(t, b.acquire(bg, 6))
	large := make(chan error)
	go func() { large <- b.acquire(bg, 5) }()
	eventually(t, "the second waits", func() bool { return len(b.turn) == 1 })
	ended, cancel := context.WithCancel(bg)
	cancel()
	if err := b.acquire(ended, 1); !errors.Is(err, context.Canceled) || b.inUse() != 6 {
		t.Errorf("a small one has overtaken it: %v, %d bytes", err, b.inUse())
	}
	b.release(6)
	if must(t, <-large); b.inUse() != 5 {
		t.Errorf("%d bytes", b.inUse())
	}
}
