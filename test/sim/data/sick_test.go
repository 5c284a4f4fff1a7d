package data

import (
	"io"
	"testing"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
)

// TestOneSickPart: while one part is sick and nothing else fails, every mount goes on. Where the chunkservers do not
// reach each other, and so cannot replace a copy, none is lost.
func TestOneSickPart(t *testing.T) {
	for i, sick := range sicknesses {
		if sick.name == "large packets of a mount" {
			continue // it needs small packets, which the model does not have
		}
		t.Run(sick.name, func(t *testing.T) {
			for n := range uint64(3) {
				if err := runSick(uint64(100*i)+n, sick, nil); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func runSick(n uint64, sick sickness, trace io.Writer) error {
	w := &world{}
	_, err := seed.Play(n, trace, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		const never = 1 << 30
		w.plan = plan{
			think: 20 * seed.Ms, age: 300 * seed.Ms, masters: 1, servers: 3, mounts: 2, files: 3, goal: 2, far: true, notes: true,
			hiccup: never, moment: never, crisis: never, pairs: never, copy: never, wrong: never,
		}
		w.start()
		w.Pass(1500*seed.Ms, nil)
		end := sick.begin(w)
		w.Pass(6000*seed.Ms, nil)
		before := w.stats.Ops
		if w.Pass(3000*seed.Ms, nil); w.stats.Ops < before+10 {
			w.Failf("programs have made %d calls in 3 s%s", w.stats.Ops-before, w.waiting())
		}
		if sick.name == "servers apart" {
			w.countCopies()
		}
		end()
		w.finish()
	})
	return err
}

// countCopies makes sure that the chunks at rest have their goal.
func (w *world) countCopies() {
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		copies := 0
		for _, h := range w.servers {
			if info, ok := h.run.store.Stat(k.ID); ok && info.Version == k.Version {
				copies++
			}
		}
		if k.Lease == 0 && copies < int(w.plan.goal) {
			w.Failf("chunk %v of file %d has %d copies", k.ID, k.Ino, copies)
		}
		return true
	})
}
