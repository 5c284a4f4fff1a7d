package client

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// shortReads is how many reads of the clients went to the disk itself.
func shortReads(cs ...*Client) (n uint64) {
	for _, c := range cs {
		n += c.count("short_reads")
	}
	return n
}

// count is one of the counters of what a client has read.
func (c *Client) count(name string) uint64 {
	return c.met.set.GetOrCreateCounter("varve_client_" + name + "_total").Get()
}

func (c *Client) fallbacks(reason string) uint64 {
	return c.met.set.GetOrCreateCounter(`varve_client_short_fallbacks_total{reason="` + reason + `"}`).Get()
}

// lent is how many descriptors chunkservers have lent to a client.
func (c *Client) lent() float64 {
	return c.met.set.GetOrCreateGauge("varve_client_short_files", nil).Get()
}

// scattered reads pieces of a file at random places and compares them.
func scattered(t testing.TB, f *File, want []byte, times int, rng *rand.Rand) {
	t.Helper()
	for range times {
		n := 1 + rng.IntN(10000)
		off := rng.IntN(len(want))
		end := min(off+n, len(want))
		if got := read(t, f, int64(off), end-off); !bytes.Equal(got, want[off:end]) {
			t.Fatalf("bytes at %d..%d differ", off, end)
		}
	}
}

// until reads until ok, or too long.
func (c *Client) readsShort(t testing.TB, f *File, want []byte, rng *rand.Rand) {
	t.Helper()
	before := shortReads(c)
	eventually(t, "reads go to the disk", func() bool {
		scattered(t, f, want, 5, rng)
		return shortReads(c) >= before+20
	})
}

// TestShortReads: a mount reads the disks of its host itself, streams and pieces, until it
// is told not to.
func TestShortReads(t *testing.T) {
	cl := startCluster(t, 2, false)
	a := cl.connect(nil)
	data := pattern(9<<20+77, 3)
	f := create(t, a, "x")
	write(t, f, data, 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	rng := rand.New(rand.NewPCG(1, 2))
	b := cl.connect(nil)
	g := open(t, b, "x")
	defer g.Close()
	b.readsShort(t, g, data, rng)
	if !bytes.Equal(read(t, g, 0, len(data)), data) {
		t.Fatal("a stream differs")
	}
	asked := b.count("chunk_reads")
	b.readsShort(t, g, data, rng)
	if n := b.count("chunk_reads") - asked; n != 0 {
		t.Errorf("%d reads went to a chunkserver after the places were known", n)
	}
	g.n.mu.Lock()
	g.n.caps.Bar()
	if _, ok := (readFile{g.n}).Placed(0); ok {
		t.Error("bytes may be kept while a truncation is under way")
	}
	g.n.caps.Unbar()
	g.n.mu.Unlock()
	off := cl.connect(func(cfg *Config) { cfg.NoShort = true })
	h := open(t, off, "x")
	defer h.Close()
	scattered(t, h, data, 50, rng)
	if n := shortReads(off); n != 0 {
		t.Errorf("%d reads of a client that must not", n)
	}
	few := cl.connect(nil)
	none := limits.For(Machine{}, few.cfg.limits())
	none.LentFiles = 0
	few.reader.Limit(readerLimits(&none))
	k := open(t, few, "x")
	defer k.Close()
	eventually(t, "the limit of descriptors is met", func() bool {
		scattered(t, k, data, 5, rng)
		return few.fallbacks("files") > 0
	})
	if few.lent() != 0 || shortReads(few) != 0 {
		t.Errorf("%v descriptors, %d reads", few.lent(), shortReads(few))
	}
}

// TestShortCoherence: two clients that read the disks themselves write, punch, cut and grow
// a file in turn, and each sees at once what either has done, durable or not.
func TestShortCoherence(t *testing.T) { seeds.Run(t, testShortCoherence) }

func testShortCoherence(t *testing.T, seed uint64) {
	cl := startCluster(t, 2, false)
	clients := []*Client{cl.connect(nil), cl.connect(nil)}
	files := []*File{create(t, clients[0], "x"), open(t, clients[1], "x")}
	for _, f := range files {
		defer f.Close()
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	const base = chunk.Size - 3<<20 // the file has bytes in two chunks
	const most = 6 << 20
	var model []byte // from base on
	full := func(f *File, off, n int) []byte { return read(t, f, int64(base+off), n) }
	for round := range seeds.Count(200, 400) {
		who := rng.IntN(2)
		f, c := files[who], clients[who]
		off := rng.IntN(most)
		switch act := rng.IntN(10); {
		case act < 4 || len(model) == 0:
			p := pattern(8+rng.IntN(min(most-off, 1<<rng.IntN(18))+1), rng.Uint64())
			write(t, f, p, int64(base+off))
			model = append(model, make([]byte, max(0, off+len(p)-len(model)))...)
			copy(model[off:], p)
		case act == 4:
			off = rng.IntN(len(model) + 1)
			n := rng.IntN(len(model) - off + 1)
			if err := f.Allocate(bg, AllocPunchHole|AllocKeepSize, int64(base+off), int64(n+1)); err != nil {
				t.Fatal(err)
			}
			clear(model[off:min(len(model), off+n+1)])
		case act == 5 && round%3 == 0:
			size := rng.IntN(most)
			if _, err := c.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: uint64(base + size)}); err != nil {
				t.Fatal(err)
			}
			model = append(model, make([]byte, max(0, size-len(model)))...)[:size]
		case act == 6:
			if err := f.Sync(bg, false); err != nil {
				t.Fatal(err)
			}
		}
		for range 6 {
			f := files[rng.IntN(2)]
			if len(model) > 0 {
				off := rng.IntN(len(model))
				n := min(len(model)-off, 1+rng.IntN(1<<rng.IntN(20)))
				if got := full(f, off, n); !bytes.Equal(got, model[off:off+n]) {
					t.Fatalf("seed %d round %d: bytes at %d..%d differ", seed, round, off, off+n)
				}
			}
		}
	}
	if n := shortReads(clients...); n < 100 {
		t.Errorf("only %d reads went to the disk", n)
	}
}

// TestShortWriterAndReader: what one client has written when the other one begins to read is
// what that reads, while both never stop.
func TestShortWriterAndReader(t *testing.T) {
	cl := startCluster(t, 2, false)
	a, b := cl.connect(nil), cl.connect(nil)
	f := create(t, a, "x")
	defer f.Close()
	const blocks, size = 64, 4096
	block := func(i int, v uint64) []byte { return pattern(size, uint64(i)<<32|v) }
	var mu sync.Mutex
	var done [blocks]uint64 // version that is surely written
	for i := range blocks {
		write(t, f, block(i, 0), int64(i*size))
	}
	g := open(t, b, "x")
	defer g.Close()
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		rng := rand.New(rand.NewPCG(4, 4))
		for v := uint64(1); ; v++ {
			select {
			case <-stop:
				return
			default:
			}
			i := rng.IntN(blocks)
			if _, err := f.WriteAt(bg, block(i, v), int64(i*size), WriteFlags{Sync: v%16 == 0}); err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			done[i] = v
			mu.Unlock()
			if v%64 == 0 { // let the reader have R until it goes to the disk
				before := shortReads(b)
				for end := time.Now().Add(300 * time.Millisecond); shortReads(b) == before && time.Now().Before(end); {
					time.Sleep(time.Millisecond)
				}
			}
		}
	})
	rng := rand.New(rand.NewPCG(5, 5))
	round := 0
	end := time.Now().Add(latency.Bound(10 * time.Second))
	for ; (round < 300 || shortReads(b) == 0 && time.Now().Before(end)) && !t.Failed(); round++ {
		i := rng.IntN(blocks)
		mu.Lock()
		least := done[i]
		mu.Unlock()
		got := read(t, g, int64(i*size), size)
		mu.Lock()
		most := done[i]
		mu.Unlock()
		found := false
		for v := least; v <= most+200 && !found; v++ { // others of the writer's versions went elsewhere
			found = bytes.Equal(got, block(i, v))
		}
		if !found {
			t.Errorf("block %d is not of version %d or later", i, least)
		}
	}
	close(stop)
	wg.Wait()
	if shortReads(b) == 0 {
		t.Error("no read went to the disk")
	}
}

// shortFile has one mount write a file, and another one open it.
func shortFile(t *testing.T, cl *cluster, data []byte) (*Client, *File) {
	t.Helper()
	f := create(t, cl.connect(nil), "x")
	t.Cleanup(func() { f.Close() })
	write(t, f, data, 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	b := cl.connect(nil)
	g := open(t, b, "x")
	t.Cleanup(func() { g.Close() })
	return b, g
}

// TestShortServerDies: a chunkserver that dies takes its descriptors with it; what comes back
// in its place lends anew.
func TestShortServerDies(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	cl := startCluster(t, 2, true)
	data, rng := pattern(5<<20, 9), rand.New(rand.NewPCG(1, 2))
	b, g := shortFile(t, cl, data)
	b.readsShort(t, g, data, rng)
	for round := range 2 {
		d := cl.Servers[round]
		d.Kill()
		scattered(t, g, data, 50, rng)
		d.Start()
		b.readsShort(t, g, data, rng)
	}
	for _, d := range cl.Servers {
		d.Kill()
	}
	limit := min(latency.Bound(20*time.Second), 45*time.Second) // after a minute, idle ones are closed anyway
	if err := process.Await(limit, "all descriptors are closed", func() bool { return b.lent() == 0 }); err != nil {
		t.Fatal(err)
	}
	for _, d := range cl.Servers {
		d.Start()
	}
	b.readsShort(t, g, data, rng)
}

// TestShortDamage: what a disk has lost is not returned, but read from another copy, and the
// chunkserver finds it and has it repaired.
func TestShortDamage(t *testing.T) {
	cl := startCluster(t, 2, false)
	data, rng := pattern(3<<20, 21), rand.New(rand.NewPCG(1, 2))
	b, g := shortFile(t, cl, data)
	b.readsShort(t, g, data, rng)
	spoil(t, cl.Servers[0].Dirs[0], data)
	eventually(t, "the damage is met", func() bool {
		g.n.mu.Lock()
		b.reader.Forget(readFile{g.n}) // the first places may all be those of the server that was connected first
		g.n.mu.Unlock()
		scattered(t, g, data, 20, rng)
		return b.fallbacks("mismatch") > 0
	})
	if !bytes.Equal(read(t, g, 0, len(data)), data) {
		t.Fatal("bytes differ")
	}
	eventually(t, "the damage is repaired", func() bool {
		scattered(t, g, data, 20, rng)
		for off := 0; off < len(data); off += 64 << 10 {
			if _, err := g.c.readFrom(g.n, cl.Servers[0].Addr, uint32(off), 64<<10); err != nil {
				return false
			}
		}
		return true
	})
	again := cl.connect(nil) // b has the bytes in its memory now
	h := open(t, again, "x")
	defer h.Close()
	again.readsShort(t, h, data, rng)
	if again.fallbacks("mismatch") != 0 {
		t.Error("there is still damage")
	}
}

// TestShortDamageIsReported: one read that meets damage is enough for a repair, whichever replica serves it then.
// That differs for the two blocks of a window.
func TestShortDamageIsReported(t *testing.T) {
	for _, off := range []int64{8 << 10, 1<<20 + 8<<10} {
		t.Run(fmt.Sprint(off), func(t *testing.T) {
			cl := startCluster(t, 2, false)
			data := pattern(2<<20, 22)
			b, g := shortFile(t, cl, data)
			var lender wire.Replica // of the first window, once it is connected
			eventually(t, "reads go to the disk", func() bool {
				if b.fallbacks("late") > 0 { // under load: now the other chunkserver lends
					b = cl.connect(nil)
					again := open(t, b, "x")
					t.Cleanup(func() { _ = again.Close() })
					g = again
				}
				loc, _, err := readFile{g.n}.Locate(bg, 0)
				if err != nil {
					t.Fatal(err)
				}
				lender = loc.Replicas[0]
				if _, err := b.readFrom(g.n, lender.Addr, 0, 4096); err != nil {
					t.Fatal(err)
				}
				read(t, g, off+64<<10, 4096)
				return shortReads(b) > 0 && b.fallbacks("late") == 0
			})
			spoil(t, cl.Servers[slices.IndexFunc(cl.Servers, func(d *testChunkd) bool { return d.Addr == lender.Addr })].Dirs[0], data)
			if !bytes.Equal(read(t, g, off, 4096), data[off:][:4096]) || b.fallbacks("mismatch") != 1 {
				t.Fatalf("bytes differ, or there were %d mismatches instead of one", b.fallbacks("mismatch"))
			}
			tool, err := admin.Dial(bg, []string{cl.ClientAddr}, testKey)
			if err != nil {
				t.Fatal(err)
			}
			defer tool.Close()
			eventually(t, "the master knows of the damage", func() bool {
				s, err := tool.Status(bg)
				return err == nil && s.Chunks.Damaged > 0
			})
		})
	}
}

// TestShortCleaner: while the chunkservers' cleaners move the bytes of a file, and write others
// where they were, a reader of their disks never gets those.
func TestShortCleaner(t *testing.T) {
	t.Parallel()
	for range 5 {
		if readBesideCleaners(t) {
			return
		}
	}
	t.Error("no read has met bytes that were moved")
}

// readBesideCleaners reports whether a read has met moved bytes. The cleaners may move all of them at a time when the
// reader knows no places.
func readBesideCleaners(t *testing.T) bool {
	cl := newTuned(t, 2, false, func(cfg *chunkd.Config) {
		cfg.SegmentSize, cfg.ContainerSegments, cfg.Limit = 1<<20, 8, 64<<20
	})
	a, b := cl.connect(nil), cl.connect(nil)
	// The file's bytes lie thinly among those of another one that is written over and over,
	// and there is little room beside a third one.
	const size, piece = 1 << 20, 16 << 10
	data := pattern(size, 31)
	f, other := create(t, a, "x"), create(t, a, "other")
	defer f.Close()
	defer other.Close()
	rng := rand.New(rand.NewPCG(6, 6))
	churn := func(n int) {
		for range n {
			write(t, other, pattern(piece, rng.Uint64()), int64(rng.IntN(size/piece)*piece))
			if err := other.Sync(bg, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	for off := 0; off < size; off += piece {
		write(t, f, data[off:off+piece], int64(off))
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		churn(15)
	}
	full := create(t, a, "full")
	defer full.Close()
	write(t, full, pattern(34<<20, 5), 0)
	if err := full.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	g := open(t, b, "x")
	defer g.Close()
	b.readsShort(t, g, data, rng)
	moved := func() uint64 { return b.fallbacks("mismatch") + b.fallbacks("error") }
	for round := 0; moved() < 3 && round < 150; round++ {
		churn(40)
		scattered(t, g, data, 20, rng)
	}
	t.Logf("%d reads met bytes that were moved", moved())
	if b.count("corrupt_reads") != 0 {
		t.Error("a chunkserver sent bytes that are not right")
	}
	return moved() > 0
}

// readFrom reads m bytes of a file's first chunk from one chunkserver.
func (c *Client) readFrom(n *node, addr string, off, m uint32) (int, error) {
	loc, ok, err := readFile{n}.Locate(bg, 0)
	if err != nil || !ok {
		return 0, fmt.Errorf("no chunk: %v", err)
	}
	i := slices.IndexFunc(loc.Replicas, func(r wire.Replica) bool { return r.Addr == addr })
	if i < 0 {
		return 0, fmt.Errorf("no copy at %s", addr)
	}
	conn, err := c.servers.Get(loc.Replicas[i]).Dial(bg, servers.Read)
	if err != nil {
		return 0, err
	}
	var sums wire.ReadReply
	got := make(chan error, 1)
	conn.Start(&wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: off, Len: m, Token: loc.Token}, nil, func(r *link.Reply) {
		defer r.Free()
		if r.Err == nil {
			r.Err = r.Decode(&sums)
		}
		got <- r.Err
	})
	return int(m), <-got
}

// spoil flips a bit in each block of data in a chunkserver's containers.
func spoil(t testing.TB, dir string, data []byte) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "segments-*"))
	if err != nil || len(names) == 0 {
		t.Fatalf("containers of %s: %v, %v", dir, names, err)
	}
	blocks := make(map[string]bool)
	for off := 0; off+4096 <= len(data); off += 4096 {
		blocks[string(data[off:off+4096])] = true
	}
	spoilt := 0
	for _, name := range names {
		file, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		size, _ := file.Stat()
		b := make([]byte, 4096)
		for at := int64(0); at+4096 <= size.Size(); at += 4096 {
			if _, err := file.ReadAt(b, at); err != nil {
				t.Fatal(err)
			}
			if blocks[string(b)] {
				spoilt++
				if _, err := file.WriteAt([]byte{b[100] ^ 4}, at+100); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := file.Sync(); err != nil {
			t.Fatal(err)
		}
		file.Close()
	}
	if spoilt == 0 {
		t.Fatal("the data was not found on the disk")
	}
}
