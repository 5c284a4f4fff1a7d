package segment

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
)

// runsIn lists the runs of bytes in off..end that are not zero.
func runsIn(data []byte, off, end uint32) (list []Range) {
	for at := off; at < min(end, uint32(len(data))); at++ {
		if last := len(list) - 1; data[at] != 0 && last >= 0 && list[last].Off+list[last].Len == at {
			list[last].Len++
		} else if data[at] != 0 {
			list = append(list, Range{at, 1})
		}
	}
	return list
}

// checkMaps compares the maps of all chunks with the model, whose data has no zeros, or with those in fixed.
func (w *world) checkMaps(fixed map[chunk.ID][]Range) {
	for _, id := range slices.Sorted(maps.Keys(w.chunks)) {
		last := w.chunks[id].last()
		if !last.exists {
			continue
		}
		off, n, want := uint32(0), uint32(modelSize), fixed[id]
		if want == nil {
			if w.rnd.IntN(2) == 0 {
				off = w.rnd.Uint32N(modelSize)
				n = 1 + w.rnd.Uint32N(modelSize-off)
			}
			want = runsIn(last.data, off, off+n)
		}
		got, err := MapRange(w.s, id, last.version, last.version, off, n)
		if err != nil || !slices.Equal(got, want) {
			w.fatal("chunk %v, %d bytes at %d: runs %v, want %v: %v", id, n, off, got, want, err)
		}
		got, err = MapRange(w.s, id, last.version, last.version, 0, chunk.Size)
		if whole, mapErr := w.s.Map(id); err != nil || mapErr != nil || !slices.Equal(got, whole) {
			w.fatal("chunk %v: runs %v, but Map has %v: %v, %v", id, got, whole, err, mapErr)
		}
	}
}

// The stripe shows through the holes of an overlay. So holes stay exact to the byte, and stored zeros stay data, through
// imports, clones, merging, cleaning, crashes, and the rebuilding of maps.
func TestHolesAreExact(t *testing.T) {
	t.Parallel()
	const zeros = chunk.ID(50)
	fixed := map[chunk.ID][]Range{zeros: {{1, 700}, {702, 1}, {blockSize, 2 * blockSize}}}
	var merged, rebuilt uint64
	for run := range 6 {
		w := newWorld(t, fmt.Sprintf("seed %d", run), 2*uint64(run), 512).eitherMedium(run)
		for _, g := range fixed[zeros] {
			for off, step := g.Off, max(g.Len/100, 1); off < g.Off+g.Len; off += step {
				w.must(w.write(Write{
					Chunk: zeros, Version: 1, Create: true, Off: off, Data: make([]byte, min(step, g.Off+g.Len-off)),
				}))
			}
		}
		w.must(w.s.Sync([]chunk.ID{zeros}))
		for step := range 240 {
			if w.random(); step%20 != 19 {
				continue
			}
			w.checkMaps(fixed)
			switch step / 20 % 3 {
			case 0:
				w.disk.Drain()
				w.s.mu.Lock()
				for _, g := range w.s.segs {
					if g.emptiable() {
						w.s.picker.evict(g)
					}
				}
				w.s.unlock()
				for range 20 {
					w.s.cleaner.clean()
				}
			case 1:
				w.must(w.s.checkpoints.take(true))
				w.spoilMaps()
			case 2:
				merged, rebuilt = merged+w.s.stat.merged.Get(), rebuilt+w.s.stat.indexErrors.Get()
				w.disk.Drain()
				w.restart(sim.Newest)
			}
			w.checkMaps(fixed)
		}
	}
	if merged == 0 || rebuilt == 0 {
		t.Errorf("%d extents were merged, and %d maps and lists made again", merged, rebuilt)
	}
}
