package chunks

import (
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
)

// ClassCount counts the chunks that follow one class.
type ClassCount struct{ Chunks, Coded, Under, Missing uint64 }

// ClassCensus counts chunks by class. Placement knows only their goals, so the leader walks over all chunks again and
// again, ScanStep in each tick. Without named classes and stripes it rests while nothing changes.
type ClassCensus struct {
	*term
	replicas *Replicas

	at       uint32          // place in the table of chunks
	before   placement.Stats // when the last walk began
	counting [256]ClassCount
	counted  [256]ClassCount

	stripesSoFar, stripes stripeCount
}

// stripeCount is what a walk finds out about stripes beside their number.
type stripeCount struct {
	lostWithHost uint64 // chunks whose stripe has too many parts on one host
	sampled      uint64 // parts
	sampledBytes uint64
}

// partSamples is how many parts tell the size of all.
const partSamples = 4096

func (n *stripeCount) meanPart() float64 { return float64(n.sampledBytes) / float64(max(n.sampled, 1)) }

// Of returns the counts of a class from the last whole walk.
func (c *ClassCensus) Of(number uint8) ClassCount { return c.counted[number] }

// tick goes on. While no chunk at all lacks a copy or a part, these are not looked up.
func (c *ClassCensus) tick(all *Census) {
	st := c.host.State()
	tolerances := &c.replicas.tolerances
	if tolerances.restart(all) {
		c.at, c.counting, c.stripesSoFar = 0, [256]ClassCount{}, stripeCount{}
	}
	if c.at == 0 && !c.begin() {
		return
	}
	counts := all.Counts()
	look := counts.UnderGoal+counts.Missing > 0
	c.at = st.ChunksFrom(c.at, ScanStep, func(k state.ChunkInfo) {
		if sum := &c.stripesSoFar; k.Part && sum.sampled < partSamples {
			sum.sampled, sum.sampledBytes = sum.sampled+1, sum.sampledBytes+uint64(c.replicas.size(k.ID))
		}
		if k.Part || k.Reserved {
			return
		}
		if tolerances.walking {
			tolerances.judge(&k)
		}
		n := &c.counting[k.Class]
		if n.Chunks++; k.Coded {
			n.Coded++
			if counts.Stripes.Misplaced > 0 && (stripeCensus{c.replicas}).lostWithHost(k.ID) {
				c.stripesSoFar.lostWithHost++
			}
		}
		if !look {
			return
		}
		switch need := c.need(&k); {
		case need == class.Missing:
			n.Missing++
		case need.Repairable():
			n.Under++
		}
	})
	if c.at == 0 {
		c.counted, c.counting = c.counting, [256]ClassCount{}
		c.stripes, c.stripesSoFar = c.stripesSoFar, stripeCount{}
		tolerances.walkEnded()
	}
}

// begin reports whether another walk may find something new.
func (c *ClassCensus) begin() bool {
	t, stats := &c.replicas.tolerances, c.replicas.plan.Stats()
	changed := t.walking && (!t.known || t.named || stats != c.before)
	c.before, t.named = stats, false
	return changed || c.hasStripes() || len(state.ClassesOf(c.host.State()).Named()) > 0
}

// need is what the copies of a chunk or its stripe need, whichever is more urgent.
func (c *ClassCensus) need(k *state.ChunkInfo) (need class.Need) {
	if !k.Fresh && !k.Bare {
		need = k.Policy().Need(len(c.replicas.Valid(k.ID)))
	}
	if k.Coded {
		now, whole := stripeCensus{c.replicas}.worth(k.ID)
		need = max(need, class.Of(max(uint8(whole), k.Goal)).Need(now))
	}
	return need
}
