package segment

import (
	"errors"
	"fmt"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// TestCrashAtRandom runs long random histories, cleaner included, with cuts of the power
// at any moment, tears at any sector, and cuts during recovery.
func TestCrashAtRandom(t *testing.T) {
	t.Parallel()
	runs, steps := seeds.Count(10, 30), seeds.Count(300, 500)
	if testing.Short() {
		runs, steps = 5, 300
	}
	total, cleaned, merged, clones := 0, 0, 0, 0
	for run := range seeds.Of(t, runs) {
		w := newWorld(t, fmt.Sprintf("seed %d", run), run, 512).eitherMedium(int(run))
		w.onStep = func() {
			if w.rnd.IntN(40) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 1)
			}
		}
		for range steps {
			w.random()
			if w.rnd.IntN(4) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 1)
			}
			if w.rnd.IntN(200) == 0 {
				cleaned += int(w.s.stat.cleaned.Get())
				w.restart(sim.Random(w.rnd.Uint64()))
			}
		}
		w.check(w.s, true)
		total += w.checks
		cleaned += int(w.s.stat.cleaned.Get())
		merged += int(w.s.stat.merged.Get())
		clones += w.clones
	}
	t.Logf("%d crash states, %d segments cleaned, %d extents merged, %d chunks cloned", total, cleaned, merged, clones)
	if (cleaned == 0 || merged == 0) && !seeds.Replay() {
		t.Error("the cleaner never ran, or never merged")
	}
}

// TestCrashOnDevice is the same for a store on a device: files that come and go take part.
func TestCrashOnDevice(t *testing.T) {
	t.Parallel()
	runs := 8
	if testing.Short() {
		runs = 2
	}
	total := 0
	for run := range seeds.Of(t, runs) {
		w := newDeviceWorld(t, fmt.Sprintf("device, seed %d", run), run).eitherMedium(int(run))
		w.onStep = func() {
			if w.rnd.IntN(40) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 1)
			}
		}
		for range 300 {
			w.random()
			if w.rnd.IntN(20) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 1)
			}
			if w.rnd.IntN(100) == 0 {
				w.restart(sim.Random(w.rnd.Uint64()))
			}
		}
		w.check(w.s, true)
		total += w.checks
	}
	t.Logf("%d crash states", total)
	if total < 20*runs {
		t.Error("there were too few")
	}
}

// cloneAnew puts a clone of a chunk in the place of another one.
func (w *world) cloneAnew(id chunk.ID) {
	to := chunk.ID(1 + w.rnd.IntN(6))
	if to == id || !w.history(id).last().exists {
		return
	}
	if w.history(to).last().exists {
		w.delete(to)
	}
	if w.clone(id, to) {
		w.clones++
	}
}

// streams writes large pieces to some chunks in turn, and waits for few of them.
func (w *world) streams(ids ...chunk.ID) error {
	for i := range w.rnd.IntN(6) {
		id, off := ids[i%len(ids)], uint32(w.rnd.IntN(int(modelSize-w.s.partMax)/blockSize+1))*blockSize
		v := max(w.history(id).last().version, 1)
		if err := w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(int(w.s.partMax)), More: w.rnd.IntN(2) == 0}); err != nil {
			return err
		}
	}
	return nil
}

// besides is how much higher the number is of what is written beside a chunk.
const besides = 100

// random does one random thing.
func (w *world) random() {
	w.trustAll()
	id := chunk.ID(1 + w.rnd.IntN(6))
	last := w.history(id).last()
	v := max(last.version, 1)
	off := uint32(w.rnd.IntN(modelSize))
	if w.rnd.IntN(2) == 0 {
		off &^= blockSize - 1
	}
	n := 1 + w.rnd.IntN(min(1<<w.rnd.IntN(16), modelSize-int(off)))
	select {
	case <-w.s.keeper:
		for w.s.keepOnce() {
		}
	default:
	}
	var err error
	switch w.rnd.IntN(27) {
	case 0:
		w.delete(id)
	case 1:
		w.setVersion(id, v+1)
	case 2:
		err = w.replace(id, v+1, w.rnd.IntN(3) > 0, Write{Off: off, Data: w.fill(n)}, Write{Off: 0, Data: w.fill(1 + w.rnd.IntN(9000))})
	case 3:
		err = w.write(Write{Chunk: id, Version: v, Create: true, What: WriteZero, Off: off, Len: uint32(n)})
	case 4:
		err = w.write(Write{Chunk: id, Version: v, Create: true, What: WriteTrim, Off: off})
	case 5:
		h := w.history(id)
		if err = w.s.Sync([]chunk.ID{id}); err == nil {
			h.ack(h.base + len(h.states) - 1)
		}
	case 6, 7, 8, 9:
		for range 1 + w.rnd.IntN(5) {
			if w.onStep != nil {
				w.onStep()
			}
			w.disk.Step()
		}
	case 10:
		w.s.keepOnce()
		if w.cache > 0 && !w.s.checkpoints.taking {
			w.s.index.repack(w.s.imports)
		}
		w.s.tick(0)
		if n := w.s.Scrubbed(); !w.damaged && n.Segments > 0 {
			w.s.scrub.scrubSegment(uint32(w.rnd.IntN(int(n.Segments))), func(int) bool { return true })
		}
	case 11:
		w.find(w.s, id, true)
		if w.find(w.s, id, true) < 0 {
			w.fatal("chunk %v reads wrong", id)
		}
	case 13: // many small ones behind each other, to be merged
		n := uint32(1 + w.rnd.IntN(200))
		for i := range uint32(40 + w.rnd.IntN(60)) {
			if off+i*n+n > modelSize || err != nil {
				break
			}
			err = w.write(Write{Chunk: id, Version: v, Create: true, Off: off + i*n, Data: w.fill(int(n))})
		}
	case 14: // a frame of its own
		off = min(off, modelSize-w.s.partMax) &^ (blockSize - 1)
		err = w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(int(w.s.partMax))})
		if w.medium == engine.HDD && err == nil {
			err = w.streams(id, 1+id%6)
		}
	case 12:
		err = w.write(Write{Chunk: id, Version: v + 1, Create: true, Off: off, Data: w.fill(n)})
	case 22, 23, 24:
		w.cloneAnew(id)
	case 25:
		err = w.copyBeside(id, 1+id%6)
	case 15:
		w.delete(id + besides)
	case 16:
		w.setVersion(id+besides, v+1)
	case 17, 18, 19, 20:
		err = w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(n), Beside: Beside{id + besides, w.fill(16)}})
	case 21: // the same in a frame of its own
		off = min(off, modelSize-w.s.partMax) &^ (blockSize - 1)
		err = w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(int(w.s.partMax)), Beside: Beside{id + besides, w.fill(16)}})
	default:
		err = w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(n)})
	}
	if err != nil && !errors.Is(err, status.NoSpace) {
		w.fatal("%v", err)
	}
}
