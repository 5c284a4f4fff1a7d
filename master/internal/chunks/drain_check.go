package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// drainCheck finds out when a drain has ended. It goes through all leases and all chunks, a step in each tick, counts
// what each drain has left, and preempts the writers that are in its way.
//
// One pass that finds nothing is not enough: a chunkserver reports a new copy some time after it has made it. But after
// such a pass nothing is left that could make one. So the chunkserver is polled then, and the next pass decides.
type drainCheck struct {
	*term
	drains   *Drains
	orders   *orders
	clones   *clones
	holdings placement.Holdings

	pass      *drainPass // nil: between two
	next      time.Time  // when the next one begins
	preempted map[chunk.ID]time.Time
}

// drainPass is one pass, for the drains that could be judged when it began.
type drainPass struct {
	found    map[chunk.Server][]*finding
	inChunks bool   // it is through with the leases
	lease    uint32 // where it goes on
	chunk    uint64
	preempts int // in this step
}

// finding is what a pass has found for one drain.
type finding struct {
	drain    *drain
	scope    placement.Part
	conn     Conn // of the chunkserver, when the pass began
	decisive bool // it follows a pass that has found nothing, and a poll
	polled   bool // the chunkserver has reported all copies that it had when the pass ended

	chunks  uint64 // that keep the drain from ending
	written uint64 // of those: under lease
	stuck   uint64 // of those: without a valid copy
	spare   uint64 // other copies
	unknown uint64 // copies of the chunkserver whose disk is not known
}

// drainPreempts is how many writers one step preempts. A mount holds thousands of leases for files not yet written.
const drainPreempts = 256

func (c *drainCheck) step() {
	if c.pass == nil && !c.begin() {
		return
	}
	p := c.pass
	p.preempts = 0
	if !p.inChunks {
		p.lease = c.host.State().LeasesFrom(p.lease, ScanStep, c.lease)
		if p.inChunks = p.lease == 0; !p.inChunks {
			return
		}
	}
	if p.chunk = c.holdings.From(p.chunk, slices.Collect(maps.Keys(p.found)), c.holding); p.chunk == 0 {
		c.end()
	}
}

// begin begins a pass if one is due.
func (c *drainCheck) begin() bool {
	if len(c.drains.all) == 0 || c.host.Now().Before(c.next) || !c.drains.census.Complete() {
		return false
	}
	c.next = c.host.Now().Add(c.cfg.Beat)
	p := &drainPass{found: map[chunk.Server][]*finding{}}
	for _, d := range c.drains.sorted() {
		s := c.drains.servers.byID[d.Server]
		if d.logging > 0 || d.polling || !s.ready() || d.Ended != 0 && c.holdings.Count(d.part()) == 0 {
			continue
		}
		f := &finding{drain: d, scope: d.scope(), conn: s.conn}
		f.decisive = c.empty(d) && d.seen.polled
		p.found[d.Server] = append(p.found[d.Server], f)
	}
	if len(p.found) > 0 {
		c.pass = p
	}
	return c.pass != nil
}

// lease looks at one lease. If an earlier leader has granted it, this one does not know to which chunkservers the mount
// writes, or is going to. That does not matter for a disk, which its chunkserver keeps new chunks off.
func (c *drainCheck) lease(k state.ChunkInfo) {
	if len(c.drains.replicas.plan.LeaseSet(k.ID)) > 0 {
		return
	}
	for _, list := range c.pass.found {
		for _, f := range list {
			if f.scope.Disk == 0 && f.drain.Ended == 0 {
				f.chunks++
				f.written++
				c.preempt(f, k.ID)
			}
		}
	}
}

// holding looks at one copy on a chunkserver that has a drain.
func (c *drainCheck) holding(k placement.Holding) bool {
	for _, f := range c.pass.found[k.Server] {
		switch {
		case f.scope.Disk != 0 && k.Disk == 0:
			f.unknown++
		case f.scope.Disk != 0 && k.Disk != f.scope.Disk:
		case k.Bond == placement.Unbound, f.drain.Ended != 0 && !k.Needed: // the operator may be removing it
			f.spare++
		default:
			f.chunks++
			if k.Bond == placement.Remnant {
				f.stuck++
			}
			if k.Bond == placement.Leased {
				f.written++
				c.preempt(f, k.Chunk)
			}
		}
	}
	return true
}

// preempt has the writer of a chunk end its lease, unless the chunk could go nowhere then.
func (c *drainCheck) preempt(f *finding, id chunk.ID) {
	now := c.host.Now()
	if f.drain.obstacle != nil || c.pass.preempts >= drainPreempts || now.Sub(c.preempted[id]) <= preemptEvery {
		return
	}
	if k, ok := c.host.State().Chunk(id); ok && !k.Reserved {
		c.pass.preempts++
		c.preempted[id] = now
		c.drains.replicator.preempt(&k)
	}
}

// end draws the conclusions of a pass.
func (c *drainCheck) end() {
	p, now := c.pass, c.host.Now()
	c.pass = nil
	if p.preempts == drainPreempts {
		c.next = now
	}
	maps.DeleteFunc(c.preempted, func(_ chunk.ID, at time.Time) bool { return now.Sub(at) > preemptEvery })
	var due *drain
	for _, id := range slices.Sorted(maps.Keys(p.found)) {
		for _, f := range p.found[id] {
			d := f.drain
			if c.drains.all[d.part()] != d || d.logging > 0 {
				continue
			}
			if d.seen = f; f.chunks == 0 {
				d.obstacle = nil
			} else if due == nil || d.examined.Before(due.examined) {
				due = d
			}
			c.judge(d)
		}
	}
	if due != nil {
		c.examine(due, p.found[due.Server])
	}
}

// examine looks for what is in the way of a drain, and takes that for the other drains of its chunkserver, too. It goes
// through all disks of the cluster, so the chunkservers take turns.
func (c *drainCheck) examine(d *drain, neighbours []*finding) {
	obstacle := c.drains.obstacle(d.part())
	for _, f := range neighbours {
		if f.chunks > 0 {
			f.drain.obstacle, f.drain.examined = obstacle, c.host.Now()
		}
	}
}

func (c *drainCheck) judge(d *drain) {
	switch f := d.seen; {
	case d.Ended != 0:
		if f.chunks > 0 {
			c.drains.conclude(d, false)
		}
	case !c.empty(d) || !c.quiet(d):
	case f.decisive:
		c.drains.conclude(d, true)
	default:
		d.polling = true
		c.orders.send(d.Server, pollLimit, &wire.Lead{Epoch: c.host.Epoch()}, nil, func(err error) {
			if d.polling, f.polled = false, err == nil; f.polled {
				c.next = c.host.Now()
			}
		})
	}
}

// empty reports whether the last pass has found nothing that is needed, and nothing has been reported behind its back.
func (c *drainCheck) empty(d *drain) bool {
	s, f := c.drains.servers.byID[d.Server], d.seen
	return f != nil && s.ready() && f.conn == s.conn && f.scope == d.scope() && f.chunks == 0 &&
		c.holdings.Count(f.scope) <= f.spare
}

// quiet reports whether no copy can be, or come to be, on an empty part that placement does not know to be there.
func (c *drainCheck) quiet(d *drain) bool {
	if c.drains.lacking(d) != nil {
		return false
	}
	if d.scope().Disk == 0 {
		return !c.holdings.Receiving(d.Server) && !c.clones.involve(d.Server)
	}
	k := c.drains.reported(d.part())
	return k != nil && k.Draining && (d.seen.unknown == 0 || k.Chunks <= c.holdings.Count(d.part()))
}
