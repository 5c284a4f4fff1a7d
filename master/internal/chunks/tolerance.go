package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// tolerances knows for each class which losses all its chunks survive. A walk of the ClassCensus over 100 million chunks
// takes 40 minutes, so placement also names each chunk that may have become less safe. The figures therefore fall at
// once, and rise at the end of a walk: they never promise too much.
type tolerances struct {
	replicas *Replicas

	walking bool // since the chunkservers have reported, and since a host last moved
	known   bool // such a walk has ended
	named   bool // placement has named a chunk since the last walk began
	moved   uint64

	soFar, last leastByClass
}

// leastByClass has the least tolerance of the chunks that were seen, by the number of their class.
type leastByClass [256]struct {
	placement.Tolerance
	seen bool
}

func (l *leastByClass) lower(class uint8, t placement.Tolerance) {
	if l[class].seen {
		t = t.Least(l[class].Tolerance)
	}
	l[class].Tolerance, l[class].seen = t, true
}

// MayTolerateLess implements placement.ToleranceView.
func (v stateView) MayTolerateLess(id chunk.ID) {
	if t := &v.replicas.tolerances; t.walking {
		if k, ok := v.st.Chunk(id); ok {
			t.named = true
			t.judge(&k)
		}
	}
}

// judge takes in a chunk or a part, for the class of each file that has it.
func (t *tolerances) judge(k *state.ChunkInfo) {
	layout, st := t.replicas.plan.Layout(), t.replicas.host.State()
	enter := func(survives placement.Tolerance) {
		state.ClassesOf(st).Having(k.ID, func(class uint8) {
			t.soFar.lower(class, survives)
			t.last.lower(class, survives)
		})
	}
	if !k.Bare {
		if survives, readable := layout.Tolerance(k.ID); readable || !k.Fresh { // a fresh chunk may not be written yet
			enter(survives)
		}
	}
	if k.Coded {
		stripe, _ := state.StripesOf(st).At(&k.ChunkSlot)
		survives, _ := layout.Tolerance(stripe.IDs[0])
		enter(survives)
	}
}

// restart reports whether the walk has to begin anew, and then forgets what is known.
func (t *tolerances) restart(all *Census) bool {
	moved := t.replicas.plan.Layout().Moved()
	if t.walking && moved == t.moved || !t.walking && !all.Complete() {
		return false
	}
	*t = tolerances{replicas: t.replicas, walking: true, moved: moved}
	return true
}

func (t *tolerances) walkEnded() { t.last, t.soFar, t.known = t.soFar, leastByClass{}, t.walking }

// Survives says which losses all chunks of a class survive; nil: it has none, or that is not known now.
func (c *ClassCensus) Survives(class uint8) *wire.Survives {
	t, plan := &c.replicas.tolerances, c.replicas.plan
	if !t.known || !t.last[class].seen || t.moved != plan.Layout().Moved() || plan.Background().Overcounted() {
		return nil
	}
	return &wire.Survives{Hosts: int(t.last[class].Hosts), Rack: t.last[class].Rack}
}
