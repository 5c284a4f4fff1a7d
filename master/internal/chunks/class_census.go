package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// ClassCensus keeps the figures of each class as chunks change. It walks over nothing: placement and the effects of
// entries name the chunks that may count differently, and it counts just those again. To name a chunk only sets a bit,
// so many changes of one chunk cost one look. That comes with the next tick or question, or in the next turns of the
// loop if many chunks are waiting.
//
// A stripe is rated once, at its first part. The chunks that have it, which may be thousands of clones, are counted
// again only if that rating has changed.
type ClassCensus struct {
	*term
	replicas     *Replicas
	reclassifier *reclassifier

	totals classTotals
	dirty  dirtySet
	posted bool   // a later turn goes on with dirty
	effort int    // files and clones that this step has looked at
	rules  uint32 // counts the changes of rules

	complete bool // Census.Complete has held in this term

	meanPart float64 // bytes: a moving average over the coded chunks that were last counted
	sampled  int
}

// partSamples is how many coded chunks tell the size of all parts.
const partSamples = 4096

// Touched implements placement.Watcher.
func (v stateView) Touched(id chunk.ID, part bool) {
	if part {
		id = state.StripesOf(v.st).FirstPart(id)
	}
	v.replicas.classes.touch(id)
}

// touch has whatever is at the place of a chunk in the tree's table counted again.
func (c *ClassCensus) touch(id chunk.ID) {
	c.dirty.add(uint32(id))
	c.post()
}

// post asks for a turn well before more chunks wait than catchUp would count. Requests wait for the warm-up, so
// that comes first.
func (c *ClassCensus) post() {
	if !c.posted && c.replicas.warm && c.dirty.len >= ScanStep/2 {
		c.posted = c.host.Post(c.turn)
	}
}

func (c *ClassCensus) turn() {
	if !c.ended {
		c.step()
		c.posted = false
		c.post()
	}
}

// applied takes in the effects of an entry. The reclassifier passes on those that change a policy.
func (c *ClassCensus) applied(e *state.Effects) {
	for _, f := range e.Freed {
		c.totals.set(uint32(f.ID), rating{}) // at once, or the next stripe at this place could seem unchanged
	}
	for _, id := range e.Coded {
		c.touch(id)
	}
	if e.Rules {
		c.rules++
	}
}

func (c *ClassCensus) tick(all *Census) {
	c.complete = c.complete || all.Complete()
	c.catchUp()
	c.post()
}

// catchUp counts the chunks that wait, unless they are too many for one turn. It reports whether none is left.
func (c *ClassCensus) catchUp() bool {
	if c.dirty.len <= ScanStep {
		c.step()
	}
	return c.dirty.len == 0
}

// step counts up to ScanStep chunks again, or fewer if many files share them.
func (c *ClassCensus) step() {
	c.effort = 0
	for st, n := c.host.State(), ScanStep; n > 0 && c.effort < 4*ScanStep && c.dirty.len > 0; n-- {
		var v rating
		place := c.dirty.take()
		st.ChunksFrom(place, 1, func(k state.ChunkInfo) {
			switch {
			case k.Part:
				v = c.rateStripe(k.ID)
			case !k.Reserved:
				v = c.rateChunk(&k)
			}
		})
		c.totals.set(place, v)
	}
}

// rateStripe rates the stripe of a part, and touches its chunks if the rating is new.
func (c *ClassCensus) rateStripe(part chunk.ID) rating {
	survives, worth := c.replicas.plan.Layout().Tolerance(part)
	v := rating{stripe: true, survives: survives, worth: uint8(worth), rules: c.rules}
	if v != *c.totals.at(uint32(part)) {
		for id := range c.stripes().ChunksWith(part) {
			c.touch(id)
			c.effort++
		}
	}
	return v
}

// rateChunk rates a chunk by its copies or its stripe, whichever is worse.
func (c *ClassCensus) rateChunk(k *state.ChunkInfo) rating {
	v, need, stored := rating{class: k.Class, coded: k.Coded}, class.Met, false
	if !k.Bare {
		survives, valid := c.replicas.plan.Layout().Tolerance(k.ID)
		// A fresh chunk without known chunkservers may not be written yet.
		v.survives, stored = survives, valid > 0 || !k.Fresh || c.replicas.plan.LeaseSet(k.ID) != nil
		if valid > 0 || !k.Fresh {
			need = k.Policy().Need(valid)
		}
	}
	if k.Coded {
		t, _ := c.stripes().At(&k.ChunkSlot)
		of, whole := c.totals.at(uint32(t.IDs[0])), uint8(class.Worth(t.Geometry, t.Parts()))
		need = max(need, class.Of(max(whole, k.Goal)).Need(int(of.worth)))
		if !stored {
			v.survives, stored = of.survives, true
		}
		v.survives, v.lostWithHost = v.survives.Least(of.survives), of.worth > 1 && of.survives.Hosts == 0
		c.sampled = min(c.sampled+1, partSamples)
		c.meanPart += (float64(t.Offset(0, t.Length)) - c.meanPart) / float64(c.sampled)
	}
	v.missing, v.under = need == class.Missing, need != class.Missing && need.Repairable()
	if stored {
		state.ClassesOf(c.host.State()).Having(k.ID, func(number uint8) {
			v.having.add(number)
			c.effort++
		})
	}
	return v
}

// Of returns the counts of a class.
func (c *ClassCensus) Of(number uint8) ClassCount {
	c.catchUp()
	return c.totals.counts[number]
}

// Survives says which losses all chunks of a class survive; nil: it has none, or that is not known now.
func (c *ClassCensus) Survives(number uint8) *wire.Survives {
	plan := c.replicas.plan
	if !c.complete || c.reclassifier.posted || plan.Layout().Moved() || plan.Background().Overcounted() || !c.catchUp() {
		return nil
	}
	return c.totals.tolerances[number].least()
}
