package data

import (
	"math/rand/v2"

	"github.com/varvefs/varve/internal/sched/optim"
)

// plainSeeds is the number of seeds, from 1 on, that never disable an optimisation.
const plainSeeds = 200

// varies reports whether the processes of a seed disable optimisations at random.
func varies(seed uint64) bool {
	return seed > plainSeeds && rand.NewPCG(seed, 8).Uint64()%2 == 0
}

// drawDisabled returns the optimisations that a new process of a mount or master runs without.
func (h *host) drawDisabled() optim.Set {
	w := h.w
	if !varies(w.Seed) {
		return w.plan.disabled
	}
	if w.variation == nil {
		w.variation = rand.New(rand.NewPCG(w.Seed, 9))
	}
	s := optim.Set(w.variation.Uint32()) & optim.All
	w.Notef("%s disables %v", h, s)
	w.stats.Disabled |= s
	return s
}
