package ssdcache

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

const (
	testSize  = 16 << 20
	testSlots = testSize / BlockSize
)

// bench is a cache before an imagined hard disk, on a simulated clock.
type bench struct {
	*Cache
	t    *testing.T
	disk *sim.Disk
	view *View
	buf  []byte
	file engine.File
	ctx  context.Context // of the connection
}

func run(t *testing.T, daily int64, test func(b *bench)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bench{Cache: new(Cache), t: t, disk: sim.New(sim.Config{}), buf: make([]byte, BlockSize)}
		defer b.disk.Close()
		defer b.Disconnect()
		var err error
		if b.file, err = b.disk.Create("cache", testSize); err != nil {
			t.Fatal(err)
		}
		b.view = b.NewView()
		b.connect(Config{File: b.file, Daily: daily})
		test(b)
	})
}

func (b *bench) connect(cfg Config) {
	ctx, fail := context.WithCancelCause(b.t.Context())
	b.ctx = ctx
	b.Connect(ctx, fail, cfg)
}

// Err is the fault that the cache has reported.
func (b *bench) Err() error { return context.Cause(b.ctx) }

func content(n uint32) []byte {
	return bytes.Repeat(binary.LittleEndian.AppendUint32(nil, n), BlockSize/4)
}

// get reads a block as a store does, and reports whether the cache had it.
func (b *bench) get(n uint32) bool {
	defer synctest.Wait()
	if !b.view.Read(Object{Number: n}, 0, b.buf, true) {
		b.view.Offer(Object{Number: n}, 0, content(n))
		return false
	}
	if !bytes.Equal(b.buf, content(n)) {
		b.t.Fatalf("block %d differs", n)
	}
	return true
}

// pass reads so many blocks from one on, and returns the hits.
func (b *bench) pass(first, n uint32) (hits int) {
	for i := range n {
		if b.get(first + i) {
			hits++
		}
	}
	return hits
}

// warm puts so many blocks on the SSD.
func (b *bench) warm(n uint32) {
	b.pass(0, n)
	b.pass(0, n)
	if hits := b.pass(0, n); hits != int(n) || b.disk.Stats().Reads < uint64(n)-regionSlots {
		b.t.Fatalf("the third pass over %d blocks has %d hits, with %+v", n, hits, b.disk.Stats())
	}
}

func TestScanWritesNothing(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		const hot = testSlots / 2
		b.warm(hot)
		b.pass(hot, 10*testSlots)
		if hits, st := b.pass(0, hot), b.disk.Stats(); hits != hot || st.BytesWritten != hot*BlockSize || st.Writes != hot/regionSlots {
			t.Errorf("after a scan of ten times the cache, %d hot blocks have %d hits; the SSD has done %+v", hot, hits, st)
		}
	})
}

// TestHotSetOutlivesRepeatedScan: what two backups read one after the other is admitted, and goes around the hot set.
func TestHotSetOutlivesRepeatedScan(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		const hot, step, steps = testSlots / 4, testSlots / 8, 32
		b.warm(hot)
		hits := 0
		for i := range uint32(steps) {
			b.pass(hot+i*step, step)
			b.pass(hot+i*step, step)
			hits += b.pass(0, hot)
		}
		if w := b.Stats().Written; hits < hot*steps*99/100 || w < 4*testSize || w > 8*testSize {
			t.Errorf("%d hits of %d, with %d bytes written", hits, hot*steps, w)
		}
	})
}

func TestSetThatFitsIsNotWrittenForever(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		rnd := rand.New(rand.NewPCG(1, 2))
		var before uint64
		for range 24 {
			before = b.index.added
			for _, n := range rnd.Perm(testSlots / 8 * 7) {
				b.get(uint32(n))
			}
		}
		if b.index.added != before {
			t.Errorf("the last epoch writes %d blocks", b.index.added-before)
		}
	})
}

func TestWriteBudget(t *testing.T) {
	const daily = 2 * testSize
	run(t, daily, func(b *bench) {
		for hour := range uint32(48) {
			b.pass(hour*testSlots, testSlots/4)
			b.pass(hour*testSlots, testSlots/4)
			if w := b.disk.Stats().BytesWritten; w > daily+daily*uint64(hour)/24 {
				t.Fatalf("%d bytes are written after %d hours", w, hour)
			}
			time.Sleep(time.Hour)
		}
		if w := b.disk.Stats().BytesWritten; w < 5*daily/2 {
			t.Errorf("only %d bytes are written in two days", w)
		}
	})
}

func TestBytes(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		rnd, o := rand.NewChaCha8([32]byte{}), Object{1, 2}
		data := make([]byte, RegionSize+5*BlockSize+100)
		_, _ = rnd.Read(data)
		b.view.Offer(o, 0, data)
		b.view.Offer(o, 4096, data[4096:])
		synctest.Wait()
		read := func(v *View, o Object, from, to int) bool {
			buf := make([]byte, to-from)
			ok := v.Read(o, uint32(from), buf, true)
			if ok != v.Has(o, uint32(from), uint32(to)) || ok && !bytes.Equal(buf, data[from:to]) {
				t.Errorf("the bytes %d..%d differ, or Has does not say %v", from, to, ok)
			}
			return ok
		}
		if !read(b.view, o, BlockSize+7, len(data)) || b.disk.Stats().Reads != 1 {
			t.Errorf("what was offered twice is not read with one operation: %+v", b.disk.Stats())
		}
		if read(b.view, o, 5000, 6000) || read(b.view, o, BlockSize, len(data)+1) ||
			read(b.view, Object{1, 3}, BlockSize, BlockSize+1) || read(b.NewView(), o, BlockSize, BlockSize+1) {
			t.Error("the cache has bytes that it was not given")
		}
		b.view.Keep(o, 5000, 6000, func(off uint32, block []byte) bool { return copy(block, data[off:]) > 0 })
		b.view.Drop(o, BlockSize, BlockSize+1)
		if !read(b.view, o, 0, BlockSize) || read(b.view, o, 0, BlockSize+1) {
			t.Error("a block that was kept is missing, or one that was dropped is there")
		}
	})
}

func TestIndexMemory(t *testing.T) {
	x, p := newIndex(testSlots), newPolicy(testSlots, 0, time.Time{})
	size := cap(x.entries)*int(unsafe.Sizeof(entry{})) + cap(x.buckets)*int(unsafe.Sizeof(noSlot)) +
		cap(p.ghosts)*int(unsafe.Sizeof(ghostBucket{}))
	if size*BytesPerMemory > testSize {
		t.Errorf("%d bytes of memory for %d of the SSD", size, testSize)
	}
}

func TestFlippedBit(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		b.warm(regionSlots)
		for n := range uint32(2 * mostStrikes) {
			b.disk.Flip("cache", int64(n)*BlockSize+100, 3)
			if b.get(n) || !b.get(n) || b.Stats().Damaged != uint64(n)+1 || b.Err() != nil {
				t.Fatalf("block %d is not replaced: %+v, %v", n, b.Stats(), b.Err())
			}
			time.Sleep(2 * forgetAfter)
		}
	})
}

func TestFailingSSD(t *testing.T) {
	reads, writes := []engine.Kind{engine.Read}, []engine.Kind{engine.Write}
	for _, c := range []struct {
		fault sim.Fault
		waits time.Duration // all readers together
		named string
	}{
		{sim.Fault{Effect: sim.Fail, Kinds: reads}, 0, "input/output error"},
		{sim.Fault{Effect: sim.Fail, Kinds: writes, Err: syscall.ENOSPC}, 0, "no space left"},
		{sim.Fault{Effect: sim.Flip, Kinds: reads}, 0, "checksum"},
		{sim.Fault{Effect: sim.Lose}, 0, "checksum"},
		{sim.Fault{Effect: sim.Stall}, patience, "has not ended"},
		{sim.Fault{Effect: sim.Stall, Kinds: writes}, 0, "a write of cache has not ended"},
	} {
		run(t, 1<<40, func(b *bench) {
			b.warm(regionSlots)
			rule, began := b.disk.Inject(c.fault), time.Now()
			defer rule.Lift()
			for range 3 {
				b.pass(0, testSlots/4*3)
			}
			if took := time.Since(began); took != c.waits || len(b.waiting) > mostWaiting {
				t.Errorf("%+v: readers wait for %v, and %d regions", c.fault, took, len(b.waiting))
			}
			time.Sleep(hangsAfter + time.Second)
			hits := rule.Hits()
			if err := b.Err(); err == nil || !strings.Contains(err.Error(), c.named) || b.pass(0, testSlots) > 0 || rule.Hits() != hits {
				t.Errorf("%+v: the SSD is still used, or fails with %v", c.fault, err)
			}
		})
	}
}

func TestSlowSSD(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		b.warm(regionSlots)
		for i := 1; i <= mostStrikes; i++ {
			rule := b.disk.Inject(sim.Fault{Effect: sim.Stall})
			b.pass(0, regionSlots)
			rule.Lift()
			synctest.Wait()
			if back := b.get(0); back != (i < mostStrikes) || back != (b.Err() == nil) {
				t.Fatalf("after %d pauses the SSD is used: %v; %v", i, back, b.Err())
			}
		}
	})
}

func TestIndexOutlastsAHiccup(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		const written = 2 * regionSlots
		b.warm(written + 5)
		b.Disconnect()
		if hits := b.pass(0, written); hits > 0 || b.Stats().Size != 0 {
			t.Errorf("without a file there are %d hits, and %+v", hits, b.Stats())
		}
		b.disk.Poke("cache", 0, bytes.Repeat([]byte{0xff}, RegionSize)) // a reset has cost the SSD's cache
		b.connect(Config{File: b.file, Same: true})
		if hits := b.pass(0, written+5); hits != regionSlots || b.Err() != nil || b.Stats().Damaged != regionSlots {
			t.Errorf("%d hits, %+v, %v", hits, b.Stats(), b.Err())
		}
		b.warm(written + 5)
		b.Disconnect()
		if b.connect(Config{File: b.file}); b.Stats().Used != 0 {
			t.Errorf("the cache of a new file has %+v", b.Stats())
		}
	})
}

// countedFile counts the reads that are in flight, and those that were submitted.
type countedFile struct {
	engine.File
	reading, submitted atomic.Int32
}

func (f *countedFile) ReadAt(buf []byte, off int64) error {
	f.reading.Add(1)
	defer f.reading.Add(-1)
	return f.File.ReadAt(buf, off)
}

func (f *countedFile) Submit(ops ...*engine.Op) {
	f.submitted.Add(int32(len(ops)))
	f.File.Submit(ops...)
}

func TestReadsLeaveTheQueueToTheLogs(t *testing.T) {
	run(t, 1<<40, func(b *bench) {
		const readers = 2 * regionSlots
		b.warm(readers)
		b.Disconnect()
		f := &countedFile{File: b.file}
		b.connect(Config{File: f, Same: true})
		rule := b.disk.Inject(sim.Fault{Effect: sim.Stall})
		var hits atomic.Int32
		for n := range uint32(readers) {
			go func() {
				if b.view.Read(Object{Number: n}, 0, make([]byte, BlockSize), false) {
					hits.Add(1)
				}
			}()
		}
		if synctest.Wait(); f.reading.Load() != mostReads || f.submitted.Load() != 0 {
			t.Errorf("%d reads are in flight, and %d in the engine's queue", f.reading.Load(), f.submitted.Load())
		}
		rule.Lift()
		if synctest.Wait(); hits.Load() != readers {
			t.Errorf("%d of %d readers have their bytes", hits.Load(), readers)
		}
	})
}
