package client

import (
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
)

// table is the bounded set of nodes, in the order of their last use.
type table struct {
	c     *Client
	limit atomic.Int64

	mu      sync.Mutex
	nodes   map[inode.Ino]*node
	byUse   lru.List[node]
	evicted []evictedNode // whose capabilities have yet to go back
	ticks   atomic.Uint32 // see shed.go
	names   atomic.Int64  // names cached in all directories
	listed  atomic.Int64  // names in the listings of shared directories
	made    atomic.Uint64 // nodes so far

	active   activeSet
	versions pageVersions
	inactive inactive
	packed   packed
}

func newTable(c *Client, limit int64) *table {
	t := &table{
		c: c, nodes: make(map[inode.Ino]*node), active: activeSet{inos: make(map[inode.Ino]struct{})},
		versions: pageVersions{}, packed: newPacked(),
		byUse: lru.List[node]{Of: func(n *node) *lru.Links[node] { return &n.Links }},
	}
	t.inactive.list, t.inactive.asked = dircache.NewInactive(), make(map[inode.Ino]chan struct{})
	t.limit.Store(limit)
	return t
}

// Names for each node that is kept: with more, nodes are evicted; with many more, because
// directories with them cannot be, no other name that is listed is kept.
const (
	namesEvict = 4
	namesMost  = 16
	listedMost = 4 // in the listings of shared directories, which count apart
)

// crowded says whether there are so many names that no other should be kept.
func (t *table) crowded() bool { return t.names.Load() > namesMost*t.limit.Load() }

// get returns the node of ino, made if need be, and pins it.
func (t *table) get(ino inode.Ino) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.use(ino)
}

// add makes the node of ino. mu is held.
func (t *table) add(ino inode.Ino) *node {
	n := newNode(t.c, ino)
	n.unpack()
	t.nodes[ino] = n
	t.byUse.Front(n)
	return n
}

// use is get with mu held.
func (t *table) use(ino inode.Ino) *node {
	n := t.nodes[ino]
	if n == nil {
		n = t.add(ino)
	} else if n != t.byUse.Newest {
		t.byUse.Unlink(n)
		t.byUse.Front(n)
	}
	n.pins.Add(1)
	if limit := t.limit.Load(); int64(len(t.nodes)) > limit || t.names.Load() > namesEvict*limit {
		t.evict()
	}
	return n
}

// size is the number of nodes.
func (t *table) size() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.nodes)
}

// find returns the node of ino pinned, or nil if the inode has neither a node nor a packed entry.
func (t *table) find(ino inode.Ino) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.nodes[ino]
	if n != nil {
		n.pins.Add(1)
	} else if t.packed.entries[ino].granted() {
		n = t.use(ino)
	}
	return n
}

// evict forgets a few of the nodes that were not used for longest. Their capabilities go back a moment later; a revocation
// of an unknown inode still tells the kernel.
func (t *table) evict() {
	n := t.byUse.Oldest
	for range 16 {
		if n == nil {
			return
		}
		next := n.Newer
		if t.needed(n) {
			t.byUse.Unlink(n)
			t.byUse.Front(n)
		} else if t.remove(n); n.caps.Held() != 0 {
			t.evicted = append(t.evicted, evictedNode{n.ino, n.use})
		}
		n = next
	}
}

// needed reports whether a node is in use, an fsync has to fail, or a revocation must be able to tell the kernel its
// names. mu is held.
func (t *table) needed(n *node) bool {
	return n.pins.Load() > 0 || n.life.HeldForKernel() || n.loss.unreported() && !n.life.Freed() || n.dir != nil && n.dir.kernel.until > t.c.now()
}

// remove takes out a node that is not needed. mu is held.
func (t *table) remove(n *node) {
	t.byUse.Unlink(n)
	delete(t.nodes, n.ino)
	if n.dir != nil {
		n.dir.names.Drop()
		t.c.prefetch.forget(n.ino)
	}
	t.versions.keep(n, t.limit.Load())
	n.forgetCached()
	n.setMark(false)
	if n.active {
		t.active.set(n.ino, false)
	}
	if n.saved.record != nil {
		t.c.state.Inodes.Remove(n.saved.key)
	}
}

// removeEmpty takes out those of some nodes that hold nothing, are not needed, and have no bytes in the reader.
func (t *table) removeEmpty(nodes []*node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range nodes {
		if t.nodes[n.ino] == n && !t.needed(n) && n.caps.Held() == 0 && n.caps.Revocations() == 0 {
			if n.granted.Store(false); !n.hasCached() {
				t.remove(n)
			}
		}
	}
}

// revive returns pinned nodes for up to most of the evicted ones, but for those that were granted a capability again, and
// reports whether more are left.
func (t *table) revive(most int) (nodes []*node, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	part := t.evicted[:min(most, len(t.evicted))]
	for _, e := range part {
		n := t.nodes[e.ino]
		if n == nil {
			n = t.add(e.ino)
			n.use = e.use
		}
		if !n.granted.Swap(true) {
			n.pins.Add(1)
			nodes = append(nodes, n)
		}
	}
	if t.evicted = t.evicted[len(part):]; len(t.evicted) == 0 {
		t.evicted = nil
	}
	return nodes, t.evicted != nil
}

// all returns every node, pinned, those used last first.
func (t *table) all() []*node {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]*node, 0, len(t.nodes))
	for n := t.byUse.Newest; n != nil; n = n.Older {
		n.pins.Add(1)
		list = append(list, n)
	}
	return list
}
