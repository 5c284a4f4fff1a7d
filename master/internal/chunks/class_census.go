package chunks

import (
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/state"
)

// ClassCount counts the chunks that follow one class.
type ClassCount struct{ Chunks, Under, Missing uint64 }

// ClassCensus counts chunks by class. Placement knows only their goals, so while there are named classes the leader
// walks over all chunks again and again, ScanStep in each tick.
type ClassCensus struct {
	*term
	replicas *Replicas

	at       uint32 // place in the table of chunks
	counting [256]ClassCount
	counted  [256]ClassCount
}

// Of returns the counts of a class from the last whole walk.
func (c *ClassCensus) Of(number uint8) ClassCount { return c.counted[number] }

// tick goes on. While no chunk at all lacks a copy, copies are not looked up.
func (c *ClassCensus) tick(all *Census) {
	st := c.host.State()
	if len(state.ClassesOf(st).Named()) == 0 {
		return
	}
	counts := all.Counts()
	look := counts.UnderGoal+counts.Missing > 0
	c.at = st.ChunksFrom(c.at, ScanStep, func(k state.ChunkInfo) {
		n := &c.counting[k.Class]
		if n.Chunks++; !look || k.Fresh {
			return
		}
		switch need := k.Policy().Need(len(c.replicas.Valid(k.ID))); {
		case need == class.Missing:
			n.Missing++
		case need.Repairable():
			n.Under++
		}
	})
	if c.at == 0 {
		c.counted, c.counting = c.counting, [256]ClassCount{}
	}
}
