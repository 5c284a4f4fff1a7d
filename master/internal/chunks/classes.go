package chunks

import (
	"cmp"
	"maps"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
)

// reclassifier tells placement, the ClassCensus and the finder of the chunks whose goal or rule has changed, ScanStep
// in each turn of the loop.
type reclassifier struct {
	*term
	replicas *Replicas
	finder   *finder

	chunks []chunk.ID
	files  []inode.Ino
	next   uint32 // the index at which the first of files goes on
	posted bool   // a later turn goes on
}

// applied takes in the effects of an entry. What fits into one step is done at once.
func (r *reclassifier) applied(e *state.Effects) {
	if e.Rules {
		r.replicas.plan.Reclassify()
		r.finder.reclassify()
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
	left, coding := ScanStep, r.finder.needed()
	for ; left > 0 && len(r.chunks) > 0; r.chunks = r.chunks[1:] {
		left -= r.changed(r.chunks[0], coding)
	}
	for ; left > 0 && len(r.files) > 0; left-- {
		r.host.State().FileChunks(r.files[0], r.next, ^r.next, func(k state.ChunkSlot) bool {
			r.next, left = k.Index+1, left-r.changed(k.ID, coding)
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

// changed passes on one chunk, and returns how many that are with its parts.
func (r *reclassifier) changed(id chunk.ID, coding bool) int {
	r.replicas.classes.touch(id) // placement passes over a Bare chunk
	if r.replicas.plan.Changed(id); !coding {
		return 1
	}
	r.finder.changed(id)
	parts := r.partsOf(id)
	for _, part := range parts {
		r.replicas.plan.Changed(part)
	}
	return 1 + len(parts)
}

// Capacity says what the chunkservers can hold under a policy. Each answer takes a look at all of them, so answers are
// kept until the next tick or, where there are many different rules, for longer; but not beyond a chunkserver's return.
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
	room       uint64
	unreserved uint64
	unmet      error
	lacking    bool // it is unmet, or met only with chunkservers that have no disk
	tick       int
	reports    uint64 // Servers.reports

	// The above are about copies. Under an erasure code, which has some too:
	stripeRoom  uint64
	stripeUnmet error
}

func (c *Capacity) tick() {
	c.ticks, c.spent = c.ticks+1, 0
	if c.ticks%capacityUnused == 0 {
		maps.DeleteFunc(c.known, func(_ capacityKey, k capacityOf) bool { return c.ticks-k.tick > capacityUnused })
	}
}

// Of returns how many bytes of files fit under a policy, and why the chunkservers cannot meet it, if so. While
// stripes cannot be made, the room is that for the copies which take their place.
func (c *Capacity) Of(policy class.Class) (room uint64, unmet error) {
	k := c.of(policy)
	return max(k.stripeRoom, k.room), cmp.Or(k.stripeUnmet, k.unmet)
}

// Price returns what new files cost under a policy now: that of its copies while stripes cannot be made.
func (c *Capacity) Price(policy class.Class) class.Price {
	if c.replicas.plan.Stripes().Possible(policy.Rule()) {
		return policy.Price()
	}
	return class.Of(policy.Goal()).Price()
}

func (c *Capacity) of(policy class.Class) capacityOf {
	key, lifetime := capacityKey{policy.Rule().String(), policy.Copies()}, 1
	if len(c.known) > capacityBudget {
		lifetime = len(c.known) // so that all get their turn
	}
	k, ok := c.known[key]
	if !ok || k.reports != c.servers.reports || c.ticks-k.tick >= lifetime && c.spent < capacityBudget {
		layout, rule, diskless := c.replicas.plan.Layout(), policy.Rule(), c.servers.diskless()
		k = capacityOf{
			room: layout.Fit(rule, key.copies, diskless...), unreserved: layout.Unreserved(rule, key.copies),
			unmet: layout.Check(rule, key.copies), tick: c.ticks, reports: c.servers.reports,
		}
		k.lacking = k.unmet != nil || len(diskless) > 0 && layout.Check(rule, key.copies, diskless...) != nil
		if stripes := c.replicas.plan.Stripes(); policy.Code().Coded() {
			k.stripeRoom, k.stripeUnmet = stripes.Fit(rule), stripes.Check(rule)
		}
		c.known[key] = k
		c.spent++
	}
	return k
}

// Unreserved returns how much of all, the Headroom of the cluster, the disks of a class have: those for its new chunks,
// and those on which it keeps the others.
func (c *Capacity) Unreserved(k *state.StorageClass, all uint64) uint64 {
	for _, in := range [...]class.State{class.Write, class.Keep} {
		if policy := k.Policy(in); !policy.Rule().IsPlain() {
			all = min(all, c.of(policy).unreserved)
		}
	}
	return all
}

// Refuses reports whether a policy gets no new chunk however much space is freed: it is strict and cannot be met, and
// no chunkserver is away.
func (c *Capacity) Refuses(policy class.Class) bool {
	return policy.Rule().Mode() == class.Strict && c.of(policy).unmet != nil && !c.servers.Missing()
}

// Unknown reports whether the room under a policy depends on chunkservers or disks that are not there, so that no
// removal of files would make any.
func (c *Capacity) Unknown(policy class.Class) bool {
	expected, away := c.servers.expected(), 0
	for _, info := range expected {
		if s := c.servers.byID[info.ID]; !s.ready() || !s.hasDisk() {
			away++
		}
	}
	if policy.Rule().Mode() != class.Strict {
		policy = class.Of(1) // any chunkserver will do
	}
	return 2*away > len(expected) || len(expected) > 0 && c.of(policy).lacking
}

// Free returns how many bytes of files can be stored under a policy. Unless that is strict, files are written even
// while it cannot be met: then the answer is what fits with as many copies as can be made.
func (c *Capacity) Free(policy class.Class) uint64 {
	room, _ := c.Of(policy)
	if c.of(policy).lacking && policy.Rule().Mode() != class.Strict {
		copies := uint8(max(policy.Copies(), 1))
		for copies > 1 && c.of(class.Of(copies)).lacking {
			copies--
		}
		room, _ = c.Of(class.Of(copies))
	}
	return room
}

// Copies counts the valid copies of a chunk, and those of them that can stay under a policy.
func (c *Capacity) Copies(id chunk.ID, policy class.Class) (valid, staying int) {
	return len(c.replicas.Valid(id)), c.replicas.plan.Layout().Staying(id, policy.Rule(), policy.Copies())
}
