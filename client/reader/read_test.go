package reader

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
)

var testLog = slog.New(slog.DiscardHandler)

// TestReadOfBlockAndPlaces: a read begins in bytes whose places it has to ask for, and ends in a
// block whose load waits for the same places.
func TestReadOfBlockAndPlaces(t *testing.T) {
	data := random(2 * blockSize)
	r, f := newTestReader(t, nil, startServer(t, data))
	r.readsShort(t, f)
	const off = blockSize - 100
	p := make([]byte, 200)
	f.Lock()
	r.Forget(f)
	loading, made := r.block(f, 0, blockSize, true, nil)
	rd := r.Plan(f, new(Stream), p, off)
	f.Unlock()
	if !made || len(rd.wants) != 2 || rd.wants[0].load == nil || rd.wants[1].block != loading {
		t.Fatalf("the read is not what this test is about: %v, %+v", made, rd.wants)
	}
	r.startRun(&run{f: f, stream: new(Stream), blocks: []*block{loading}})
	ctx, cancel := context.WithTimeout(bg, latency.Bound(10*time.Second))
	defer cancel()
	if err := rd.Do(ctx); err != nil {
		t.Fatal(err)
	}
	same(t, p, data[off:][:200])
}

// TestNoPlacesUnasked: the disk is not read where the owner does not vouch for what lies there.
func TestNoPlacesUnasked(t *testing.T) {
	data := random(blockSize)
	r, f := newTestReader(t, nil, startServer(t, data))
	r.readsShort(t, f)
	f.unknown = true
	before := r.met.shortReads.Get()
	same(t, r.read(t, f, 5, 100), data[5:105])
	if r.met.shortReads.Get() != before {
		t.Error("the disk was read")
	}
}

// TestOtherReplica: damage, and a chunkserver that does not answer, are made up for by another one.
func TestOtherReplica(t *testing.T) {
	data := random(blockSize)
	a, b := startServer(t, data), startServer(t, data)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, a, b)
	first, second := a, b
	if r.rank(&f.loc, 0)[0].Addr() != a.srv.Addr().String() {
		first, second = b, a
	}
	first.damaged.Store(true)
	release := second.holdReads() // until the damage is noticed, however slow this machine is
	go func() {
		for r.met.corrupt.Get() == 0 && t.Context().Err() == nil {
			time.Sleep(time.Millisecond)
		}
		release()
	}()
	same(t, r.read(t, f, 7, 5000), data[7:5007])
	first.damaged.Store(false)
	defer first.holdReads()()
	before := second.reads.Load()
	same(t, r.read(t, f, 9, 5000), data[9:5009])
	if second.reads.Load() == before || r.met.hedges.Get() == 0 {
		t.Error("nobody else was asked")
	}
}

// TestAllDamaged: where every copy is damaged the read fails instead of waiting for ever.
func TestAllDamaged(t *testing.T) {
	s := startServer(t, random(blockSize))
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, s)
	s.damaged.Store(true)
	f.Lock()
	rd := r.Plan(f, new(Stream), make([]byte, 100), 0)
	f.Unlock()
	if err := rd.Do(bg); status.CodeOf(err) != status.IO {
		t.Errorf("%v", err)
	}
	if f.misplaced.Load() == 0 {
		t.Error("the owner was not told to look for the chunk again")
	}
}

// TestStreamIsReadAhead: what a program reads in sequence is there before it asks.
func TestStreamIsReadAhead(t *testing.T) {
	data := random(16 * blockSize)
	r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, startServer(t, data))
	s, p := new(Stream), make([]byte, 128<<10)
	for off := 0; off < len(data); off += len(p) {
		f.Lock()
		rd := r.Plan(f, s, p, int64(off))
		f.Unlock()
		if err := rd.Do(bg); err != nil {
			t.Fatal(err)
		}
		same(t, p, data[off:][:len(p)])
	}
	if r.met.ahead.Get() == 0 || r.met.requests.Get() > 17 {
		t.Errorf("%d blocks read ahead, %d requests for 16 blocks", r.met.ahead.Get(), r.met.requests.Get())
	}
}

// TestManyReads: many reads at a time go over several connections, or over the one that there is when
// the chunkserver takes no other.
func TestManyReads(t *testing.T) {
	for _, full := range []bool{false, true} {
		data := random(12 * blockSize)
		s := startServer(t, data)
		r, f := newTestReader(t, func(cfg *Config) { cfg.NoShort = true }, s)
		s.full.Store(full)
		release := s.holdReads()
		var wg sync.WaitGroup
		for i := range 12 {
			wg.Go(func() { same(t, r.read(t, f, int64(i)*blockSize, blockSize), data[i*blockSize:][:blockSize]) })
		}
		for end := time.Now().Add(latency.Bound(20 * time.Second)); s.reads.Load() < 12 && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		conns := len(s.srv.Conns())
		release()
		wg.Wait()
		if full && conns != 1 || !full && conns != 3 {
			t.Errorf("%d connections (full: %v)", conns, full)
		}
	}
}
