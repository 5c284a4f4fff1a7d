package client

import "testing"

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
