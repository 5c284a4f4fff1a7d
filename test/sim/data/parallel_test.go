package data

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/sim/seed"
)

// playScript runs programs in a world without faults that has one file, and waits until they have ended.
func playScript(t *testing.T, mounts int, script func(w *world, open []*open, start func(mount int, program func()))) Stats {
	t.Helper()
	return playCalm(t, func(w *world) { w.plan.mounts, w.plan.others = mounts, 1 }, func(w *world) {
		var files []*open
		for _, m := range w.mounts {
			files = append(files, m.openFile(w.files[0]))
		}
		running := 0
		script(w, files, func(mount int, program func()) {
			running++
			w.mounts[mount].Go(func() { program(); running-- })
		})
		for end := w.Now + 60_000*seed.Ms; running > 0; w.Pass(100*seed.Ms, nil) {
			if w.Now > end {
				w.Failf("the programs do not end%s", w.waiting())
			}
		}
	})
}

// step runs a program on a mount to its end.
func (w *world) step(mount int, program func()) {
	done := false
	w.mounts[mount].Go(func() { program(); done = true })
	for end := w.Now + restLimit; !done; w.Pass(seed.Ms, nil) {
		w.After(seed.Ms, func() {}) // else time stands still when no event is that near
		if w.Now > end {
			w.Failf("a step does not end%s", w.waiting())
		}
	}
}

func (f *open) mustWrite(off uint64) {
	if err := f.write(off, 100, false); err != nil {
		f.m.w.Failf("%s: %v", f.m.host, err)
	}
}

// Writers whose calls take time get on side by side: at once in segments, and one behind the other in strides.
func TestWritersRunInParallel(t *testing.T) {
	const mounts, chunks, blocks, call = 4, 12, 64, 2 * seed.Ms // blocks of a mount in a chunk's length
	const stride, alone = chunk.Size / blocks, chunks * blocks * call
	for name, c := range map[string]struct {
		offset func(mount, block uint64) uint64
		most   seed.Nanos
		yields int
	}{
		"segments": {func(m, b uint64) uint64 { return m*chunks*chunk.Size + b*stride }, alone * 11 / 10, 0},
		"strides":  {func(m, b uint64) uint64 { return b*stride + m*stride/mounts }, alone * (chunks + 2*mounts) / chunks, mounts * chunks},
	} {
		var took seed.Nanos
		s := playScript(t, mounts, func(w *world, files []*open, start func(int, func())) {
			began := w.Now
			for i, f := range files {
				start(i, func() {
					for block := range uint64(chunks * blocks) {
						f.mustWrite(c.offset(uint64(i), block))
						w.Sleep(call)
					}
					took = w.Now - began
				})
			}
		})
		summary := fmt.Sprintf("%s: %v for %d mounts, %v for one; %d chunks were handed over",
			name, time.Duration(took), mounts, time.Duration(alone), s.Shared.Yields)
		if t.Log(summary); took > c.most || s.Shared.Yields > c.yields {
			t.Errorf("want at most %v and %d", time.Duration(c.most), c.yields)
		}
	}
}

// playCutOff lets two mounts share W, each with a chunk. The first is cut off with unsynced bytes, after the second has
// written more than it knows of. meanwhile runs on the second.
func playCutOff(t *testing.T, meanwhile func(other *open)) Stats {
	t.Helper()
	return playScript(t, 2, func(w *world, files []*open, start func(int, func())) {
		cutOff, other := files[0], files[1]
		step := w.step
		for i := range 4 {
			step(i%2, func() { files[i%2].mustWrite(uint64(i%2) * chunk.Size) })
		}
		step(0, func() { cutOff.mustWrite(100); _ = cutOff.fsync(false) }) // the truth checks what becomes of the bytes
		step(1, func() { other.mustWrite(2 * chunk.Size) })
		step(0, func() { cutOff.mustWrite(200) })
		w.isolate(cutOff.m.host, w.masters[0].host)
		start(1, func() { _ = other.fsync(false); meanwhile(other) })
		w.Pass(3*sessionLease, nil)
		w.mend()
		w.Pass(2*sessionLease, nil)
	})
}

// A mount that is cut off writes its bytes after all if the others have only read. It knew less of the size than they
// had written, and must not cut the file.
func TestSharerRegainsW(t *testing.T) {
	var reader *open
	var seen int64
	s := playCutOff(t, func(other *open) { _ = other.look(0, pageSize); reader, seen = other, other.attr.Mtime })
	if s.Shared.Regained != 1 || s.Lost != 0 {
		t.Errorf("want W regained once, and nothing lost: %+v, %d lost", s.Shared, s.Lost)
	}
	if reader.m.w.truth.attr(reader.ino).Mtime == seen {
		t.Error("the bytes have changed under the mtime that a reader has seen")
	}
}

func TestSilentSharerKeepsItsChunks(t *testing.T) {
	s := playCutOff(t, func(other *open) { other.mustWrite(3 * chunk.Size); other.stat(); _ = other.fsync(false) })
	if s.Shared.Lost != 0 || s.Lost != 0 {
		t.Errorf("writes to other chunks, stat or fsync have cost it W: %+v, %d lost", s.Shared, s.Lost)
	}
	if s = playCutOff(t, func(other *open) { other.mustWrite(200) }); s.Lost != 1 {
		t.Errorf("its bytes have overwritten newer ones: %+v, %d lost", s.Shared, s.Lost)
	}
}

// If the mount died after a hand-over, a greater size would make the file end in zeros.
func TestHandOverCommitsOnlyDurableBytes(t *testing.T) {
	playScript(t, 2, func(w *world, files []*open, _ func(int, func())) {
		step := func(mount int, off uint64) { w.step(mount, func() { files[mount].mustWrite(off) }) }
		for i := range 4 {
			step(i%2, uint64(i%2)*chunk.Size)
		}
		step(0, 2*chunk.Size)
		step(0, 5*chunk.Size)
		step(1, 2*chunk.Size)
		if size := w.truth.attr(w.files[0]).Size; size < 2*chunk.Size+100 || size > 5*chunk.Size {
			w.Failf("the changelog has size %d", size)
		}
	})
}
