package client

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// codeAll gives the root directory a class with an erasure code.
func codeAll(t testing.TB, c *Client, code string) {
	t.Helper()
	for _, ask := range []wire.Admin{
		{What: wire.AskEditClass, Args: fmt.Appendf(nil, `{"action":"create","name":"ec","update":{"keep":%q}}`, code)},
		{What: wire.AskSetClass, Args: []byte(`{"ino":1,"class":"ec"}`)},
	} {
		if _, err := c.Ask(bg, c.Root(), ask.What, ask.Args); err != nil {
			t.Fatalf("%s: %v", ask.What, err)
		}
	}
}

func mustSync(t testing.TB, f *File) {
	t.Helper()
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
}

// hasRepeated checks that a mount reads a file as so many times p.
func hasRepeated(t *testing.T, c *Client, name string, p []byte, times int) {
	t.Helper()
	f := open(t, c, name)
	defer f.Close()
	if size := attr(t, c, f.Ino()).Size; size != uint64(times*len(p)) {
		t.Fatalf("%s has %d bytes instead of %d", name, size, times*len(p))
	}
	for i := range times {
		if !bytes.Equal(read(t, f, int64(i*len(p)), len(p)), p) {
			t.Fatalf("%s differs from %d on", name, i*len(p))
		}
	}
}

// TestStreamIsCodedByTheMount: a whole chunk and a shorter one cost their size and its parity, and leave no overlay.
// It runs alone: the goroutines of other tests could make a chunkserver look slow, and the stream would become copies.
func TestStreamIsCodedByTheMount(t *testing.T) {
	cl := newCluster(t, 3, false)
	c := cl.connect(func(cfg *Config) { cfg.MaxDirty, cfg.WriteBuffer = 1e12, 256<<20 })
	codeAll(t, c, "ec(2,1)")
	f, p := create(t, c, "x"), pattern(1000_000, 1)
	defer f.Close()
	const times = chunk.Size/1000_000 + 3
	for i := range times {
		write(t, f, p, int64(i*len(p)))
	}
	mustSync(t, f)
	sent := float64(c.met.writeBytes.Get()) / float64(times*len(p))
	if stripes, kept := c.met.stripes.Get(), c.budget.inUse(); stripes != 2 || sent > 1.51 || kept != 0 {
		t.Errorf("%d stripes, %.3f times the bytes are sent, %d bytes are kept", stripes, sent, kept)
	}
	b := cl.connect(nil)
	hasRepeated(t, b, "x", p, times)
	g := open(t, b, "x")
	defer g.Close()
	for index := range uint32(2) {
		if loc, _, err := (readFile{g.n}).Locate(bg, index); err != nil || loc.Stripe == nil || !loc.Bare {
			t.Errorf("chunk %d: %+v, %v", index, loc, err)
		}
	}
}

// TestTwoClientsOverStripes is TestTwoClients for a file that is written anew as a stream again and again.
func TestTwoClientsOverStripes(t *testing.T) {
	cl := startCluster(t, 3, false)
	p := &pair{clients: []*Client{cl.connect(nil), cl.connect(nil)}, rnd: rand.New(rand.NewPCG(1, 99))}
	codeAll(t, p.clients[0], "ec(2,1)")
	p.files = []*File{create(t, p.clients[0], "x"), open(t, p.clients[1], "x")}
	defer func() {
		defer p.files[0].Close()
		defer p.files[1].Close()
	}()
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	const rounds = 8
	for round := range rounds {
		who, data := round%2, pattern(2<<20+p.rnd.IntN(1<<20), uint64(round))
		check(p.truncate(who, 0))
		p.write(data, 0)
		write(t, p.files[who], data, 0)
		go func(f *File) { _ = f.Flush(bg) }(p.files[who]) // the next steps find the chunk being coded
		for step := range 30 {
			check(p.step((who + step/20) % 2))
		}
		check(p.compare(p.files[who], 0, pairSpan+blockSize))
	}
	if stripes := p.clients[0].met.stripes.Get() + p.clients[1].met.stripes.Get(); stripes < rounds/2 {
		t.Errorf("%d stripes in %d rounds", stripes, rounds)
	}
}

// TestStreamOutlivesAChunkserver that ends or hangs while the chunk is held back. Without a spare one it becomes
// copies.
func TestStreamOutlivesAChunkserver(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	for name, signal := range map[string]syscall.Signal{"ends": syscall.SIGKILL, "hangs": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			cl := startCluster(t, 3, true)
			c := cl.connect(func(cfg *Config) { cfg.MaxDirty = 1e12 })
			codeAll(t, c, "ec(2,1)")
			p := pattern(2<<20, 1)
			eventually(t, "a stripe is made", func() bool { // when all are registered; it leaves connections to them
				f := create(t, c, fmt.Sprint(c.now()))
				defer f.Close()
				write(t, f, p, 0)
				mustSync(t, f)
				return c.met.stripes.Get() == 1
			})
			f := create(t, c, "x")
			defer f.Close()
			write(t, f, p, 0)
			defer cl.Servers[0].Kill()
			if err := cl.Servers[0].Signal(signal); err != nil {
				t.Fatal(err)
			}
			mustSync(t, f)
			hasRepeated(t, cl.connect(nil), "x", p, 1)
		})
	}
}

// TestStreamOutlivesTheMaster: the lease under which a chunk is held back is from an earlier one.
func TestStreamOutlivesTheMaster(t *testing.T) {
	cl := startCluster(t, 3, false)
	c := cl.connect(func(cfg *Config) { cfg.MaxDirty = 1e12 })
	codeAll(t, c, "ec(2,1)")
	f, p := create(t, c, "x"), pattern(2<<20, 1)
	defer f.Close()
	write(t, f, p, 0)
	eventually(t, "the lease is here", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return f.n.data.Chunk(0).Holds()
	})
	cl.StopMaster()
	cl.StartMaster()
	mustSync(t, f)
	write(t, f, p, int64(len(p)))
	mustSync(t, f)
	hasRepeated(t, cl.connect(nil), "x", p, 2)
}

// TestStreamsWithLittleMemory do not wait for their age, which would take for ever here.
func TestStreamsWithLittleMemory(t *testing.T) {
	const streams, times = 4, 20
	cl := startCluster(t, 3, false)
	c := cl.connect(func(cfg *Config) { cfg.MaxDirty, cfg.WriteBuffer = 1e12, 8<<20 })
	codeAll(t, c, "ec(2,1)")
	p := pattern(300_000, 1)
	var wg sync.WaitGroup
	for i := range streams {
		f := create(t, c, fmt.Sprint(i))
		defer f.Close()
		wg.Go(func() {
			for k := range times {
				if _, err := f.WriteAt(bg, p, int64(k*len(p)), WriteFlags{}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	b := cl.connect(nil)
	for i := range streams {
		hasRepeated(t, b, fmt.Sprint(i), p, times)
	}
}

// TestStreamOnFullChunkservers: a write fails itself, and what was accepted before is kept, as stripes or as copies.
func TestStreamOnFullChunkservers(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for reservations; not with -short")
	}
	t.Parallel()
	for name, limits := range map[string][]uint64{"all": {30 << 20}, "one": {30 << 20, 45 << 20, 45 << 20}} {
		t.Run(name, func(t *testing.T) {
			cl := smallCluster(t, 3, limits...)
			c := cl.connect(func(cfg *Config) { cfg.MaxDirty = 1e12 })
			codeAll(t, c, "ec(2,1)")
			list := fill(t, c, "f", blockSize/4, 20)
			if stripes := c.met.stripes.Get(); stripes == 0 {
				t.Errorf("no stripe in %d files", len(list))
			}
			cl.check(list)
		})
	}
}

// TestStreamLeavesASlowChunkserver that answers, but would take minutes for its part. It runs alone: the goroutines of
// other tests would delay the probes of all servers, and then none counts as slow.
func TestStreamLeavesASlowChunkserver(t *testing.T) {
	var slow *proxy
	cl := newTuned(t, 3, false, func(cfg *chunkd.Config) {
		if slow == nil {
			slow = startProxy(t, cfg.DataAddr)
			cfg.Advertise = slow.ln.Addr().String()
		}
	})
	c := cl.connect(func(cfg *Config) { cfg.MaxDirty = 1e12 })
	codeAll(t, c, "ec(2,1)")
	f, p := create(t, c, "x"), pattern(blockSize, 1)
	defer f.Close()
	const times = 24
	for i := range times {
		write(t, f, p, int64(i*len(p)))
	}
	// A timed probe is given up at this rate. One that ends would clear the server whenever its peers answer late, too.
	slow.rate.Store(100 << 10)
	defer slow.rate.Store(0)
	ctx, cancel := context.WithTimeout(bg, latency.Bound(time.Minute))
	defer cancel()
	if err := f.Sync(ctx, false); err != nil {
		t.Fatal(err)
	}
	if c.met.stripes.Get() != 0 || c.met.writeBytes.Get() <= uint64(times*len(p)) {
		t.Errorf("%d stripes after %d bytes", c.met.stripes.Get(), c.met.writeBytes.Get())
	}
	slow.rate.Store(0)
	hasRepeated(t, cl.connect(nil), "x", p, times)
}

// BenchmarkCodedStream writes a new file in pieces of 1 MiB.
func BenchmarkCodedStream(b *testing.B) {
	for _, code := range []string{"3*", "ec(4,2)"} {
		b.Run(code, func(b *testing.B) {
			c := startCluster(b, 6, false).connect(nil)
			codeAll(b, c, code)
			f, p := create(b, c, "x"), pattern(blockSize, 1)
			defer f.Close()
			b.SetBytes(blockSize)
			b.ResetTimer()
			for i := range b.N {
				write(b, f, p, int64(i)*blockSize)
			}
			mustSync(b, f)
			b.StopTimer()
			b.ReportMetric(float64(c.met.stripes.Get()), "stripes")
		})
	}
}
