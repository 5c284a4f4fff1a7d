package segment

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
)

// TestTidyingPauses: a chunk at rest is merged run by run, with pauses after which the keeper goes on by itself.
func TestTidyingPauses(t *testing.T) {
	const blocks = crowdedMost + 100
	s := mustOpen(t, Config{Disk: sim.New(sim.Config{}), SegmentSize: 2 << 20, ContainerSegments: 8, Limit: 64 << 20, Create: &testIdentity, Log: testLog})
	for i := range uint32(blocks) {
		if _, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Off: (blocks - 1 - i) * blockSize, Data: fill(blockSize, uint64(i))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Sync([]chunk.ID{1}); err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	s.merger.crowded[1], s.merger.tidying.after = time.Now().Add(-2*crowdedRest), time.Now().Add(time.Hour)
	if s.merger.tidy() {
		t.Error("it goes on during a pause")
	}
	s.merger.tidying.after = time.Time{}
	s.unlock()
	s.wakeKeeper()
	for end := time.Now().Add(crowdedRest / 2); ; time.Sleep(10 * time.Millisecond) {
		s.mu.Lock()
		extents, state := s.index.find(1).body.n, s.merger.tidying
		s.unlock()
		if extents < blocks/10 && !state.after.IsZero() {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("%d extents are left; %+v", extents, state)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
