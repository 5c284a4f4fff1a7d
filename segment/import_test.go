package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/segment/internal/iosched"
)

const smallCopy = 4 << 10

// importSmall copies the chunks 1 to n at version 2, together.
func importSmall(t *testing.T, s *Store, n int) {
	t.Helper()
	var imports []*Import
	for id := range chunk.ID(n) {
		imp, err := Repair{s}.Begin(id+1, 2)
		if err == nil {
			err = imp.Write(0, fill(smallCopy, uint64(id+1)), nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		imports = append(imports, imp)
	}
	if err := errors.Join(Repair{s}.CommitAll(imports)...); err != nil {
		t.Fatal(err)
	}
}

func TestSmallCopiesShareFlushes(t *testing.T) {
	const chunks = 512
	p := newSpindle(t, engine.HDD)
	before := p.disk.Work()
	importSmall(t, p.Store, chunks)
	if w := p.disk.Work().Since(before); w.Flushes > 10 || w.Seeks > 16 {
		t.Errorf("%d copies cost %+v", chunks, w)
	}
	p = newSpindle(t, engine.SSD)
	if n := p.ops(func() { importSmall(t, p.Store, chunks) }); n.Writes > chunks/10 {
		t.Errorf("on an SSD they cost %+v", n)
	}
}

// After a power cut each chunk of a batch is what it was, or its whole copy; the latter once CommitAll has returned.
func TestPowerCutInBatch(t *testing.T) {
	const chunks = 150
	for _, medium := range []engine.Medium{engine.HDD, engine.SSD} {
		d := sim.New(sim.Config{Seed: 1, Mode: sim.Manual})
		cfg := Config{
			Disk: d, Medium: medium, SegmentSize: 1 << 20, Limit: 64 << 20, Create: &testIdentity, Log: testLog,
		}
		var cuts []*sim.Disk
		cutting := false
		s, err := OpenManual(cfg, func() bool {
			if cutting {
				cuts = append(cuts, d.CrashClone(sim.Random(uint64(len(cuts)))))
			}
			return d.Step()
		})
		if err != nil {
			t.Fatal(err)
		}
		old := fill(smallCopy, 0)
		tk, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: old})
		if err = errors.Join(err, tk.Wait()); err != nil {
			t.Fatal(err)
		}
		cutting = true
		importSmall(t, s.Store, chunks)
		for i, cut := range append(cuts, d.CrashClone(sim.Oldest)) {
			cfg.Disk, cfg.Create = cut, nil
			after, err := OpenManual(cfg, cut.Step)
			if err != nil {
				t.Fatal(err)
			}
			for id := chunk.ID(1); id <= chunks; id++ {
				want, got := fill(smallCopy, uint64(id)), make([]byte, smallCopy)
				info, there := after.Stat(id)
				if info.Version != 2 && i < len(cuts) {
					if !there && id != 1 {
						continue
					}
					want = old
				}
				if _, err := after.Read(id, 1, 2, 0, got, nil); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%v, cut %d of %d: chunk %v is %+v: %v", medium, i, len(cuts), id, info, err)
				}
			}
		}
	}
}

// The source of a copy reads in runs, and gives way to clients but not to itself.
func TestReadForRepair(t *testing.T) {
	const runs = 4
	p := newSpindle(t, engine.HDD)
	p.streams(2, runs*spindleRun)
	p.sched.ticks += 10
	buf := make([]byte, spindlePart)
	n := p.ops(func() {
		inTurns(2, runs*spindleRun, func(id chunk.ID, off, _ int) {
			_, err := Repair{p.Store}.Read(id, 1, 1, uint32(off), buf, nil)
			p.must(err)
		})
	})
	if rest := p.sched.queue.Rest(iosched.Repair, p.sched.now()); n.Reads > 2*(runs+3) || rest != 0 {
		t.Errorf("%d runs are read with %+v, and an idle disk rests for %v", 2*runs, n, rest)
	}
	if p.get(1, 0, spindlePart); p.sched.queue.Rest(iosched.Repair, p.sched.now()) == 0 {
		t.Error("repair does not give way to a client")
	}
}

func TestBackgroundWrites(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.sched.ticks += 10
	for i, background := range []bool{true, false} {
		_, err := p.Write(Write{Chunk: chunk.ID(1 + i), Version: 1, Create: true, Data: make([]byte, spindlePart), Background: background})
		if p.must(err); (p.sched.queue.Rest(iosched.Repair, p.sched.now()) == 0) != background {
			t.Errorf("write %d: they give way to themselves, or not to a client", i)
		}
	}
}
