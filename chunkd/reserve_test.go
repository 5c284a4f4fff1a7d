package chunkd

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestReservationsLeaveWhatWasAllowed: while mounts may have accepted bytes without a reservation, those who
// reserve do not get their space. Afterwards they do.
func TestReservationsLeaveWhatWasAllowed(t *testing.T) {
	cfg := testConfig(t, newMaster(t), t.TempDir())
	cfg.Limit, cfg.SegmentSize, cfg.Beat = 60<<20, 1<<20, time.Hour
	s := startWith(t, cfg)
	ready(t, s)
	told := s.diskStates()[0]
	reserve := func(bytes uint64) error { return s.reserved.set(chunk.ID(1), bytes, s.shelf, choice{}) }
	tooMuch := told.Free - told.Unreserved() + 1
	wantCode(t, reserve(tooMuch), status.Busy)
	if err := reserve(told.Free / 2); err != nil {
		t.Errorf("half of an empty disk: %v", err)
	}

	full := told
	full.Free = 0
	s.reserved.told(s.shelf.all(), []wire.Disk{full})
	wantCode(t, reserve(tooMuch), status.Busy) // mounts have not heard of it

	s.reserved.mu.Lock()
	defer s.reserved.mu.Unlock()
	if n := s.reserved.heldBack(s.shelf.all()[0], time.Now().Add(plentyLife)); n != 0 {
		t.Errorf("%d bytes are held back for ever", n)
	}
}

// TestLapsedReservationHoldsNoChunk: what is left of one would keep its chunk from being moved to another disk.
func TestLapsedReservationHoldsNoChunk(t *testing.T) {
	s := start(t, newMaster(t), t.TempDir())
	must(t, s.reserved.set(1, 4096, s.shelf, choice{}))
	h := &orderHost{s: s}
	wantCode(t, h.Movable(1), status.Busy)
	s.reserved.mu.Lock()
	s.reserved.chunks[1].heard = time.Now().Add(-2 * reservationLife)
	s.reserved.mu.Unlock()
	if s.reserved.reservedOn(1) != nil {
		t.Error("space is reserved for ever")
	}
}
