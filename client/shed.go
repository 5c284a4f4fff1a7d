package client

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What a mount has cached costs the master memory, and holds other mounts up when this host falls silent. So it gives R and
// D back when it has not used them for a while, when it has evicted the node, and when the master asks it to. Unless the
// node was evicted, its names stay: see revalidate.go.
//
// Ages are in ticks of a second, which pass only while this process runs. The kernel asks again for whatever programs use
// when its TTL is over, which is within a lease.

const (
	unusedTicks = 10 // beyond a lease; more than lentSlack
	sweepTicks  = 5  // between two looks at all nodes

	returnBatch = 4096 // inodes of one Release
)

// cacheUse is how programs use a node. It is guarded by node.mu.
type cacheUse struct {
	last     uint32 // tick in which the mount has last relied on a capability
	asked    uint32 // in which a program has last asked for this very inode
	times    uint8  // in how many it has
	regained bool   // a wire.Revalidate has brought it, and no program has used it since
}

// evictedNode is what is left of a node that was evicted with a capability.
type evictedNode struct {
	ino inode.Ino
	use cacheUse
}

// relied notes a use of a capability. mu is held.
func (n *node) relied() { n.use.last = n.c.table.ticks.Load() }

// askedFor notes a use for wire.Shed.Uses. mu is held.
func (n *node) askedFor() {
	if u, now := &n.use, n.c.table.ticks.Load(); u.times == 0 || u.asked != now && u.times < math.MaxUint8 {
		u.asked, u.times = now, u.times+1
	}
}

// lapsed reports whether the node has not been used for so long that the kernel's TTLs are over. mu is held.
func (n *node) lapsed() bool { return n.c.lapsedSince(n.use.last) }

func (c *Client) lapsedSince(tick uint32) bool {
	return time.Duration(c.table.ticks.Load()-tick)*time.Second >= c.ses.Lease()+unusedTicks*time.Second
}

// idleCache reports whether the node has not been used for long enough to go. mu is held.
func (n *node) idleCache() bool {
	return n.lapsed() && (n.granted.Load() || !n.hasCached())
}

// giveBackCached works until the client is closed.
func (c *Client) giveBackCached() {
	for c.sleep(c.ctx, time.Second) {
		c.tickCache()
	}
}

func (c *Client) tickCache() {
	now := c.table.ticks.Add(1)
	c.shedding.Lock()
	defer c.shedding.Unlock()
	if !c.ses.Alive() {
		return
	}
	c.table.evictPacked(func(page *packedPage, _ int) bool { return c.lapsedSince(page.tick) })
	c.giveBackEvicted()
	if now%sweepTicks == 0 {
		c.giveBackSome(c.candidates((*node).idleCache), (*node).idleCache)
	}
}

// giveBackEvicted returns the capabilities of the evicted inodes. shedding is held.
func (c *Client) giveBackEvicted() {
	for more := true; more && c.ctx.Err() == nil; {
		var nodes []*node
		nodes, more = c.table.revive(returnBatch)
		c.giveBack(nodes, func(n *node) bool { return n.caps.Held() == 0 })
	}
}

// shed serves wire.Shed.
func (c *Client) shed(r *link.Request) {
	var m wire.Shed
	err := r.Decode(&m)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	unwanted := func(n *node) bool { return n.use.times <= m.Uses && n.caps.Held() != 0 }
	started := c.spawn(func() {
		c.shedding.Lock()
		defer c.shedding.Unlock()
		count := int(m.Count)
		count -= c.table.evictPacked(func(_ *packedPage, evicted int) bool { return evicted < count })
		c.giveBackEvicted()
		list := c.candidates(unwanted)
		slices.SortStableFunc(list, func(a, b evictedNode) int {
			const often = 2 // beyond that only the last use counts
			return cmp.Or(cmp.Compare(min(a.use.times, often), min(b.use.times, often)), cmp.Compare(a.use.last, b.use.last))
		})
		c.giveBackSome(list[:min(len(list), max(count, 0))], unwanted)
		r.Reply(&wire.Empty{}, nil, nil)
	})
	if !started {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}

// candidates lists the nodes that may go and that want picks, the least recently used first. It shrinks all.
func (c *Client) candidates(want func(*node) bool) (list []evictedNode) {
	for _, n := range slices.Backward(c.table.all()) {
		n.mu.Lock()
		if n.shrink(); n.active {
			n.relied()
		} else if n.mayGo() && want(n) {
			list = append(list, evictedNode{ino: n.ino, use: n.use})
		}
		n.mu.Unlock()
		n.unpin()
	}
	return list
}

// mayGo reports whether only the caller has pinned the node. A directory stays while the kernel may have its names: a
// revocation that came meanwhile would not wait until the kernel has been told. mu is held.
func (n *node) mayGo() bool {
	return n.pins.Load() == 1 && !n.active && !n.life.HeldForKernel() && !n.c.finishing() &&
		(n.dir == nil || n.dir.kernel.until == 0 || n.c.now() >= n.dir.kernel.until+lentSlack)
}

func (c *Client) giveBackSome(list []evictedNode, want func(*node) bool) {
	var idle []dircache.Kept
	for part := range slices.Chunk(list, returnBatch) {
		var nodes []*node
		for _, e := range part {
			if n := c.table.find(e.ino); n != nil {
				nodes = append(nodes, n)
			}
		}
		c.askVersions(nodes)
		idle = append(idle, c.giveBack(nodes, want)...)
	}
	c.table.inactive.add(idle, c.table.limit.Load())
}

// giveBack returns the capabilities of the nodes that want still picks, removes those from the table, and unpins all. It
// includes nodes that hold nothing, of which the master may believe otherwise. It returns what outlives them.
func (c *Client) giveBack(nodes []*node, want func(*node) bool) (idle []dircache.Kept) {
	var gone []*node
	_, keepsBytes := c.notifier().(batchNotifier)
	c.proto.Return(protosOf(nodes), func(f *fileproto.Inode) fileproto.Verdict {
		n := nodeOf(f)
		if !n.mayGo() || !want(n) {
			return fileproto.Stay
		}
		gone = append(gone, n)
		if k, ok := n.kept(); ok {
			idle = append(idle, k)
		}
		if n.lapsed() && keepsBytes {
			return fileproto.GoQuietly
		}
		return fileproto.GoNotified
	})
	c.met.returned.Add(len(gone))
	unpinAll(nodes)
	c.table.removeEmpty(gone)
	return idle
}
