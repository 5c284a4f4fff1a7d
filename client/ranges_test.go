package client

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func byConnection(cfg *Config) { cfg.NoShort = true }

// smallRanges makes n small ranges that begin in from..to.
func smallRanges(n int, from, to int64) (ranges []Range) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range n {
		ranges = append(ranges, Range{Off: from + rng.Int64N(to-from), Buf: make([]byte, 1+rng.IntN(6000))})
	}
	return ranges
}

// rangesAre reads ranges of all kinds in a file that ends with want, from the offset from on.
func rangesAre(t *testing.T, f *File, from int64, want []byte) {
	t.Helper()
	end := from + int64(len(want))
	ranges := append(smallRanges(500, from, end+9000), Range{Off: from}, Range{Off: end - 1, Buf: make([]byte, 2)},
		Range{Off: from + 1, Buf: make([]byte, len(want))}, Range{Off: math.MaxInt64, Buf: make([]byte, 2)})
	for i, g := range ranges {
		ranges[i].N = copy(g.Buf, bytes.Repeat([]byte{0xee}, len(g.Buf)))
	}
	if err := f.ReadRanges(bg, ranges); err != nil {
		t.Fatal(err)
	}
	for _, g := range ranges {
		rest := want[min(g.Off, end)-from:]
		if !bytes.Equal(g.Buf[:g.N], rest[:min(len(rest), len(g.Buf))]) {
			t.Fatalf("%d bytes at %d: the %d that were read are wrong", len(g.Buf), g.Off, g.N)
		}
	}
}

func TestRangesOfCopies(t *testing.T) {
	cl := startCluster(t, 2, false)
	f := create(t, cl.connect(byConnection), "f")
	defer f.Close()
	const from = chunk.Size - blockSize // the first chunk is a hole
	want := make([]byte, 6*blockSize)
	put := func(off, n int) {
		copy(want[off:], pattern(n, 3))
		write(t, f, want[off:off+n], from+int64(off))
	}
	put(blockSize, 2*blockSize)
	put(4*blockSize, 2*blockSize)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	put(3*blockSize-70001, 200000) // dirty
	rangesAre(t, f, from, want)

	near, far := open(t, cl.connect(nil), "f"), open(t, cl.connect(byConnection), "f")
	defer near.Close()
	defer far.Close()
	rangesAre(t, near, from, want)
	rangesAre(t, far, from, want)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	cl.Servers[0].Stop()
	rangesAre(t, far, from, want)

	cl.Servers[1].Stop()
	ctx, cancel := context.WithCancel(bg)
	defer cancel()
	ranges := smallRanges(1000, chunk.Size, chunk.Size+blockSize)
	finish := holdRanges(ctx, t, far, ranges)
	cancel()
	if err := finish(); !errors.Is(err, status.Interrupted) || ranges[0].N != 0 {
		t.Errorf("cancelled: %v, %d bytes", err, ranges[0].N)
	}
	far.n.mu.Lock()
	defer far.n.mu.Unlock()
	if far.n.caps.Used(inode.R) {
		t.Error("a use of R is left")
	}
}

func TestRangesOfStripe(t *testing.T) {
	cl := startCluster(t, 3, false)
	f, want := stripedFile(t, cl.connect(nil), "ec(2,1)")
	g := open(t, cl.connect(byConnection), "f")
	defer g.Close()
	rangesAre(t, g, 0, want)
	copy(want[70000:], pattern(200000, 2))
	write(t, f, want[70000:270000], 70000)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	rangesAre(t, g, 0, want)
	cl.stopHolder(locationOf(t, g).Stripe.Parts[0])
	rangesAre(t, g, 0, want)
}

// heldCaller holds up all who wait until free is closed.
type heldCaller struct {
	caller.Caller
	waits atomic.Bool
	free  chan struct{}
}

func (h *heldCaller) Waits() {
	if !bytes.Contains(debug.Stack(), []byte("(*node).enter")) { // which may have the node locked
		h.waits.Store(true)
		<-h.free
	}
}

func (h *heldCaller) Over() <-chan struct{} { return nil }

// holdRanges begins a ReadRanges, and holds it when it has all the batches under way that it may.
func holdRanges(ctx context.Context, t *testing.T, f *File, ranges []Range) (finish func() error) {
	t.Helper()
	h, done := &heldCaller{free: make(chan struct{})}, make(chan error, 1)
	go func() { done <- f.ReadRanges(context.WithValue(ctx, caller.Key{}, h), ranges) }()
	eventually(t, "all batches have begun, and no more", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return h.waits.Load() && ranges[batchesAhead*batchReads-1].N > 0 && ranges[batchesAhead*batchReads].N == 0
	})
	return func() error { close(h.free); return <-done }
}

// TestRangesLetTruncationIn: a truncation, here or by another client, waits only for the batches that have begun.
func TestRangesLetTruncationIn(t *testing.T) {
	cl := startCluster(t, 1, false)
	c, data := cl.connect(byConnection), pattern(blockSize, 1)
	for name, cutter := range map[string]*Client{"here": c, "there": cl.connect(nil)} {
		f := create(t, c, name)
		defer f.Close()
		write(t, f, data, 0)
		g := open(t, cutter, name)
		defer g.Close()
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		rangesAre(t, f, 0, data)

		ranges, done := smallRanges(1000, 1, blockSize), make(chan error, 1)
		finish := holdRanges(bg, t, f, ranges)
		go func() {
			_, err := g.SetAttr(bg, wire.SetAttr{Valid: inode.SetSize, Size: 1})
			done <- err
		}()
		eventually(t, "the truncation waits", func() bool {
			f.n.mu.Lock()
			defer f.n.mu.Unlock()
			return f.n.phase(inode.R) != caps.Lent
		})
		if err := errors.Join(finish(), <-done); err != nil {
			t.Fatal(err)
		}
		for i, r := range ranges {
			cut := name == "here" && i >= batchesAhead*batchReads
			if !bytes.HasPrefix(data[r.Off:], r.Buf[:r.N]) || cut && r.N > 0 {
				t.Fatalf("%s: range %d has %d wrong bytes", name, i, r.N)
			}
		}
	}
}
