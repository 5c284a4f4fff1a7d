package chunks

import (
	"maps"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/state"
)

// reclassifier tells placement of the chunks whose goal or rule has changed, ScanStep in each turn of the loop.
type reclassifier struct {
	*term
	replicas *Replicas

	chunks []chunk.ID
	files  []inode.Ino
	next   uint32 // the index at which the first of files goes on
	posted bool   // a later turn goes on
}

// applied takes in the effects of an entry. What fits into one step is done at once.
func (r *reclassifier) applied(e *state.Effects) {
	if e.Rules {
		r.replicas.plan.Reclassify()
	}
	if len(e.Goal)+len(e.Restated) == 0 {
		return
	}
	r.chunks, r.files = append(r.chunks, e.Goal...), append(r.files, e.Restated...)
	if !r.posted {
		r.step()
	}
}

func (r *reclassifier) step() {
	if r.posted = false; r.ended {
		return
	}
	plan, n := r.replicas.plan, min(len(r.chunks), ScanStep)
	for _, id := range r.chunks[:n] {
		plan.Changed(id)
	}
	r.chunks = r.chunks[n:]
	for left := ScanStep - n; left > 0 && len(r.files) > 0; left-- {
		r.host.State().FileChunks(r.files[0], r.next, ^r.next, func(k state.ChunkSlot) bool {
			plan.Changed(k.ID)
			r.next, left = k.Index+1, left-1
			return left > 0
		})
		if left > 0 {
			r.files, r.next = r.files[1:], 0
		}
	}
	if len(r.chunks)+len(r.files) > 0 {
		r.posted = r.host.Post(r.step)
		return
	}
	r.chunks, r.files = nil, nil
}

// Capacity says what the chunkservers can hold under a policy. Each answer takes a look at all of them, so answers are
// kept until the next tick or, where there are many different rules, for longer.
type Capacity struct {
	servers  *Servers
	replicas *Replicas

	known map[capacityKey]capacityOf
	ticks int
	spent int // answers that were renewed in this tick
}

const (
	capacityBudget = 32   // answers that are renewed in one tick
	capacityUnused = 6000 // ticks after which an answer is dropped
)

type capacityKey struct {
	rule   string
	copies int
}

type capacityOf struct {
	room  uint64
	unmet error
	tick  int
}

func (c *Capacity) tick() {
	c.ticks, c.spent = c.ticks+1, 0
	if c.ticks%capacityUnused == 0 {
		maps.DeleteFunc(c.known, func(_ capacityKey, k capacityOf) bool { return c.ticks-k.tick > capacityUnused })
	}
}

// Of returns how many bytes of files fit under a policy, and why the chunkservers cannot meet it, if so.
func (c *Capacity) Of(policy class.Class) (room uint64, unmet error) {
	key, lifetime := capacityKey{policy.Rule().String(), policy.Copies()}, 1
	if len(c.known) > capacityBudget {
		lifetime = len(c.known) // so that all get their turn
	}
	k, ok := c.known[key]
	if !ok || c.ticks-k.tick >= lifetime && c.spent < capacityBudget {
		layout := c.replicas.plan.Layout()
		k = capacityOf{layout.Fit(policy.Rule(), key.copies), layout.Check(policy.Rule(), key.copies), c.ticks}
		c.known[key] = k
		c.spent++
	}
	return k.room, k.unmet
}

// Free returns how many bytes of files can be stored under a policy. Unless that is strict, files are written even
// while it cannot be met: then the answer is what fits on the chunkservers that there are.
func (c *Capacity) Free(policy class.Class) uint64 {
	room, unmet := c.Of(policy)
	if unmet != nil && policy.Rule().Mode() != class.Strict {
		room, _ = c.Of(class.Of(uint8(policy.Quorum(c.servers.Connected()))).OrSingle())
	}
	return room
}

// Copies counts the valid copies of a chunk, and those of them that can stay under a policy.
func (c *Capacity) Copies(id chunk.ID, policy class.Class) (valid, staying int) {
	return len(c.replicas.Valid(id)), c.replicas.plan.Layout().Staying(id, policy.Rule(), policy.Copies())
}
