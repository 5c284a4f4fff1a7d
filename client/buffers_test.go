package client

import (
	"context"
	"testing"

	"github.com/varvefs/varve/client/internal/backlog"
)

// TestStreamsShareMemory: a stream whose disks take nothing leaves the others their share, and all leave room for small
// writes.
func TestStreamsShareMemory(t *testing.T) {
	const limit, mib = 256 << 20, 1 << 20
	b := newBudget(limit)
	files := make([]fileMemory, 8)
	fill := func(m *fileMemory) {
		for b.admits(m) {
			b.add(m, mib)
		}
	}
	if fill(&files[0]); files[0].used != limit/8*7 {
		t.Errorf("one stream has %d MiB", files[0].used/mib)
	}
	for i := range files[1:] {
		if !b.admits(&files[i+1]) {
			t.Fatalf("stream %d cannot begin", i+1)
		}
		b.add(&files[i+1], mib)
	}
	for range limit / mib { // each disk takes a block, the first stream asks first
		for i := range files {
			b.add(&files[i], -min(mib, files[i].used-mib))
		}
		for i := range files {
			fill(&files[i])
		}
	}
	for i := range files {
		if files[i].used != limit/8*7/8 {
			t.Errorf("stream %d has %d MiB", i, files[i].used/mib)
		}
	}
	if !b.admits(new(fileMemory)) || b.Run() != files[0].used/2 {
		t.Errorf("%d MiB are in use, a run has %d", b.used/mib, b.Run()/mib)
	}
}

// TestSlowLineBoundsTheBuffer: large writes wait for the line from the start. Small ones do not, nor the chunk of a
// stream that is coded.
func TestSlowLineBoundsTheBuffer(t *testing.T) {
	b := newBudget(512 << 20)
	fill := func(m *fileMemory) int64 {
		ctx, cancel := context.WithCancel(bg)
		cancel()
		for m.used < 256<<20 && m.pace(ctx, blockSize, nil) == nil {
			b.add(m, blockSize)
			m.paced(blockSize)
		}
		return m.used
	}
	stream, second, coded := &fileMemory{budget: b}, &fileMemory{budget: b}, &fileMemory{budget: b}
	coded.setCoded(true)
	if fill(stream) != backlog.Least || fill(second) != 0 || fill(coded) != codedBytes || !b.carries(second, 4096) {
		t.Errorf("before the first answer: %d, %d and %d bytes", stream.used, second.used, coded.used)
	}
	b.sent(0)
	if b.answered(1e9, 0, blockSize, nil); fill(stream) != backlog.Least {
		t.Errorf("%d bytes at 1 MiB/s", stream.used)
	}
	b.sent(2e9)
	if b.answered(2e9+1e6, 2e9, blockSize, nil); fill(stream) < 128<<20 || fill(second) < 32<<20 {
		t.Errorf("%d and %d bytes on a fast line", stream.used, second.used)
	}
}

// Under a limit, streams that are coded run ahead by a few seconds of it together, and not by a chunk each.
func TestLimitBoundsCodedStreams(t *testing.T) {
	for _, c := range []struct{ rate, least, most int64 }{{4 << 20, 1, 2 << 20}, {40 << 20, codedBytes, 100 << 20}} {
		b := newBudget(512 << 20)
		b.setWindow(c.rate / 2)
		for range 4 {
			m := &fileMemory{budget: b}
			for m.setCoded(true); b.carries(m, blockSize); {
				b.add(m, blockSize)
			}
		}
		if b.used < c.least || b.used > c.most || b.Share() > c.most {
			t.Errorf("at %d bytes a second %d are dirty, and a stream may hold back %d", c.rate, b.used, b.Share())
		}
	}
}

// TestWritesMeasureTheLine: the answers of chunkservers reach the gauge, each once.
func TestWritesMeasureTheLine(t *testing.T) {
	c := startCluster(t, 2, false).connect(nil)
	f := create(t, c, "f")
	defer f.Close()
	write(t, f, make([]byte, 2*backlog.Least+100), 0)
	if err := f.Sync(bg, false); err != nil {
		t.Fatal(err)
	}
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.answers == 0 || !b.gauge.Idle() || b.admitted != 0 {
		t.Errorf("%+v", b.pacing)
	}
}
