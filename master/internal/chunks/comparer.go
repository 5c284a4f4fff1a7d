package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
)

const (
	maxComparing = 256              // chunks at a time
	recheckAfter = 10 * time.Second // between a write to an incomplete chunk and the look whether it is whole
)

// comparer has the digests of chunks at rest taken. Their next leases wait: a digest ends the lease that it meets.
type comparer struct {
	*term
	orders   *orders
	replicas *Replicas

	running map[chunk.ID][]func()  // with the requests that wait
	written map[chunk.ID]time.Time // incomplete chunks, and when to look at them
}

func newComparer(t *term, orders *orders, replicas *Replicas) *comparer {
	return &comparer{
		term: t, orders: orders, replicas: replicas, running: map[chunk.ID][]func(){}, written: map[chunk.ID]time.Time{},
	}
}

func (c *comparer) full() bool { return len(c.running) >= maxComparing }

// start asks some chunkservers for their digests of a chunk without a lease; false: not now.
func (c *comparer) start(id chunk.ID, on []chunk.Server, done func(digests)) bool {
	if _, busy := c.running[id]; busy || c.full() {
		return false
	}
	c.running[id] = nil
	c.orders.digest(id, on, func(answers digests) {
		for _, retry := range c.running[id] {
			c.host.Later(retry)
		}
		delete(c.running, id)
		done(answers)
	})
	return true
}

// await makes the request for a lease wait while its chunk is compared, and reports whether it waits.
func (c *comparer) await(w Waiter, id chunk.ID) bool {
	waiters, busy := c.running[id]
	if busy {
		c.running[id] = append(waiters, w.Retry)
	}
	return busy
}

// leaseEnded notes that the lost blocks of a chunk may have been overwritten.
func (c *comparer) leaseEnded(id chunk.ID) {
	if _, noted := c.written[id]; !noted && c.replicas.plan.Healing().Incomplete(id) {
		c.written[id] = c.host.Now().Add(recheckAfter)
	}
}

// tick finds out whether they were.
func (c *comparer) tick() {
	healing := c.replicas.plan.Healing()
	for _, id := range slices.Sorted(maps.Keys(c.written)) {
		k, _ := c.host.State().Chunk(id)
		judge := func(answers digests) {
			for _, a := range answers {
				if a.Err != nil || a.Reply.Damaged {
					return
				}
			}
			healing.Completed(id)
		}
		due := k.Lease == 0 && !c.host.Now().Before(c.written[id])
		if !healing.Incomplete(id) || due && c.start(id, c.replicas.Valid(id), judge) {
			delete(c.written, id)
		}
	}
}
