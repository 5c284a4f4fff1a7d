package data

import (
	"testing"
	"time"

	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/test/sim/seed"
)

// Busy appenders hand a file over once in many appends.
func TestHoldMakesHandOversRare(t *testing.T) {
	s, err := playSharing(1, nil, func(w *world) { w.plan.mounts, w.plan.think = 4, 200*seed.Us })
	if t.Logf("%d calls, %d revocations", s.Ops, s.Recalls); err != nil || s.Ops < 20*s.Recalls {
		t.Errorf("want 20 calls for each revocation; error: %v", err)
	}
}

// Slices grow with the hand-over, so that distant mounts also spend most of the time in their calls.
func TestHoldsOverADelayedLink(t *testing.T) {
	const mounts, calls, call = 3, 1000, 500 * seed.Us
	for _, roundTrip := range []seed.Nanos{2 * seed.Ms, 10 * seed.Ms} {
		for _, appends := range []bool{true, false} { // which take the file, or else one chunk
			var took seed.Nanos
			s := playScript(t, mounts, func(w *world, files []*open, start func(int, func())) {
				w.plan.roundTrip = roundTrip
				began := w.Now
				for i, f := range files {
					start(i, func() {
						for range calls {
							if err := f.write(0, appendBytes, appends); err != nil {
								w.Failf("%s: %v", f.m.host, err)
							}
							w.Sleep(call)
						}
						took = w.Now - began
					})
				}
			})
			t.Logf("round trip %v: %v, %d hand-overs of a chunk", time.Duration(roundTrip), time.Duration(took), s.Shared.Yields)
			if took > mounts*calls*call*5/3 || appends != (s.Shared.Yields == 0) {
				t.Errorf("appends: %v; the calls alone take %v", appends, time.Duration(mounts*calls*call))
			}
		}
	}
}

// A hold ends with the use of the file, and otherwise with its time.
func TestHoldEnds(t *testing.T) {
	const handOver = 3 * seed.Ms
	keepBusy := func(f *open) {
		for range 100 {
			_ = f.look(0, 0) // it has W
			f.m.w.Sleep(200 * seed.Us)
		}
	}
	for name, c := range map[string]struct {
		then        func(*open)
		least, most seed.Nanos
	}{
		"busy":   {keepBusy, 4 * seed.Ms, 5*seed.Ms + handOver},
		"idle":   {func(*open) {}, 0, seed.Ms + handOver},
		"closed": {func(f *open) { f.close(); keepBusy(f) }, 0, handOver},
	} {
		waited := seed.Nanos(-1)
		_, err := playSharing(1, nil, func(w *world) {
			w.plan.mounts, w.plan.think = 2, 100*seed.Ms
			w.After(1400*seed.Ms, func() {
				holder, other := w.mounts[0], w.mounts[1]
				holder.Go(func() {
					f := holder.openFile(w.files[0])
					_ = f.write(0, 1, false) // the truth checks what becomes of it
					other.Go(func() {
						began := w.Now
						_ = other.file(w.files[0]).look(0, 0)
						waited = w.Now - began
					})
					c.then(f)
				})
			})
		})
		if t.Log(name, time.Duration(waited)); err != nil || waited < c.least || waited > c.most {
			t.Errorf("%s: want %v to %v; error: %v", name, time.Duration(c.least), time.Duration(c.most), err)
		}
	}
}

func TestHoldsCanBeDisabled(t *testing.T) {
	s, err := playSharing(1, nil, func(w *world) {
		w.plan.mounts, w.plan.think, w.plan.disabled = 4, 200*seed.Us, optim.FileSlices
	})
	if err != nil || s.Ops > 3*s.Recalls {
		t.Errorf("%d calls for %d revocations of a file; error: %v", s.Ops, s.Recalls, err)
	}
	yields := func(disabled optim.Set) int {
		return playScript(t, 2, func(w *world, files []*open, start func(int, func())) {
			for i, f := range files {
				f.m.proto.Disabled = disabled
				start(i, func() {
					for block := range uint64(300) {
						f.mustWrite(block * 100)
						w.Sleep(300 * seed.Us)
					}
				})
			}
		}).Shared.Yields
	}
	if with, without := yields(optim.All&^optim.ChunkSlices), yields(optim.ChunkSlices); without <= 10*with {
		t.Errorf("a chunk is handed over %d times with holds, and %d times without", with, without)
	}
}
