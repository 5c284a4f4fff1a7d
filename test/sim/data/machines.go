package data

import (
	"fmt"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
)

// Where a plan has machines, the chunkservers are dealt out to them in turn. Each keeps an address of its own and names
// its machine, as with chunkd.host, and those of a machine lose power together.

// machine is the number of a chunkserver's machine.
func (h *serverHost) machine() int {
	if n := h.w.plan.machines; n > 0 {
		return int(h.id) % n
	}
	return int(h.id)
}

// hostSetting is the chunkserver's chunkd.host. No two are typed alike.
func (h *serverHost) hostSetting() string {
	if h.w.plan.machines == 0 {
		return ""
	}
	return fmt.Sprintf("%*s %d", int(h.id)%100+7, []string{"machine", "Machine"}[h.id%2], h.machine())
}

// spreadOf counts the copies of a chunk's version on running chunkservers, and their machines.
func (w *world) spreadOf(k *state.ChunkInfo) (copies, machines int) {
	has := map[int]bool{}
	for _, h := range w.servers {
		if h.run == nil {
			continue
		}
		if info, ok := h.run.store.Stat(k.ID); ok && info.Version == k.Version {
			copies++
			has[h.machine()] = true
		}
	}
	return copies, len(has)
}

// crowded describes a chunk at rest whose copies are on fewer machines than they could be; "": there is none.
func (w *world) crowded() (text string) {
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		copies, machines := w.spreadOf(&k)
		if k.Lease == 0 && machines < min(copies, int(k.Goal), w.plan.machines) {
			text = fmt.Sprintf("chunk %v of file %d has %d copies on %d machines", k.ID, k.Ino, copies, machines)
		}
		return text == ""
	})
	return text
}

// awaitSpread makes sure that in peace copies come to lie apart. An order that has failed may wait for a minute.
func (w *world) awaitSpread() {
	for end := w.Now + 90_000*seed.Ms; w.crowded() != ""; w.Pass(100*seed.Ms, nil) {
		if w.Now > end {
			w.Failf("after 90 s of peace %s", w.crowded())
		}
	}
}
