package client

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// dirState is what is known of the names in one directory. It is guarded by
// the directory's node.mu and good only while right D is held.
type dirState struct {
	names    map[string]inode.Ino // 0: the name does not exist
	complete bool                 // what is not in names does not exist
	filter   wire.NameFilter      // nor does what is not in names, and what this lacks
	list     []listed             // the whole listing in the master's order; nil: not known
	parent   inode.Ino
	version  uint64   // raised by every change of names that was not in a reply to ReadDir
	voided   []string // names that the kernel may know and that are no longer backed
	telling  int      // goroutines that have taken names from voided and pass them to the Notifier
	refused  bool     // W was asked for in vain, and has not come since
	lent     int64    // monotonic: until then the kernel may have names
	lost     int64    // monotonic: when D was last revoked; 0: never
	forgot   bool     // names were voided beside async operations, and some are still queued
	locked   []string // names that calls are changing: see namelock.go
	listing  int      // ReadDirs under way: no name may change early
	changes  uint64   // early changes so far
	lastLink string   // the name that the last early Link has made; it may mean something else by now
	ahead    *Dir     // the listing that the prefetcher has begun, between two of its pages

	inherited []string // names that the kernel may have from an earlier process

	quota  inode.Ino // the nearest directory with a quota, from this one upwards; 0: none
	placed bool      // it is known, and stays so as long as W is held
}

// listed is one entry of a listing.
type listed struct {
	name   string
	cookie uint64
	ino    inode.Ino
}

// directory returns the state of n as a directory. mu is held.
func (n *node) directory() *dirState {
	if n.dir == nil {
		n.dir = &dirState{names: make(map[string]inode.Ino)}
	}
	return n.dir
}

// put notes what a name means; 0: nothing. It is void without right D, but not after the lease has run out, which
// may be renewed. n.mu is held.
func (d *dirState) put(n *node, name string, ino inode.Ino) {
	if n.relied(); !n.caps.May(inode.D) {
		return
	}
	old, known := d.names[name]
	if !known {
		n.c.table.names.Add(1)
	}
	d.names[name] = ino
	if known && old == ino {
		return
	}
	if known || !d.complete || ino != 0 {
		d.list = nil
		d.version++
	}
}

// full says whether there are too many names to note one more, which is then asked for each
// time: the kernel may not keep it either. n.mu is held.
func (d *dirState) full(n *node, name string) bool {
	if _, known := d.names[name]; known || !n.c.table.crowded() {
		return false
	}
	d.complete, d.filter, d.list = false, nil, nil
	d.version++
	return true
}

// look returns what is known of a name: ok false is nothing. n.mu is held.
func (d *dirState) look(n *node, name string) (ino inode.Ino, ok bool) {
	if !n.can(inode.D) {
		return 0, false
	}
	return d.noted(name)
}

// noted is look, whether or not that may be relied on now.
func (d *dirState) noted(name string) (ino inode.Ino, ok bool) {
	if ino, ok = d.names[name]; ok {
		return ino, true
	}
	return 0, d.complete || d.filter.Lacks(name)
}

// changed forgets names that another mount has changed. n.mu is held.
func (d *dirState) changed(n *node, names []string) {
	for _, name := range names {
		if _, ok := d.names[name]; ok {
			delete(d.names, name)
			n.c.table.names.Add(-1)
		}
	}
	d.complete, d.filter, d.list = false, nil, nil
	d.version++
}

// lentSlack is by how many ns the TTL of a name may begin later in the kernel than here.
const lentSlack = 5e9

// void forgets all names. n.mu is held.
func (d *dirState) void(n *node) {
	if n.c.notifier() != nil && n.c.now() < d.lent+lentSlack {
		for name := range d.names {
			d.voided = append(d.voided, name)
		}
	}
	n.c.table.names.Add(-int64(len(d.names)))
	clear(d.names)
	d.forgot = n.early > 0
	d.complete, d.filter, d.list, d.ahead = false, nil, nil, nil
	d.version++
	n.c.prefetch.forget(n.ino)
}

// ttl is how long the kernel may keep a name of this directory. n.mu is held.
func (d *dirState) ttl(n *node) time.Duration {
	ttl := n.c.ttl()
	if ttl == 0 || !n.caps.May(inode.D) || n.attr.Extra&inode.NoEntryCache != 0 {
		return 0
	}
	n.relied()
	d.lent = max(d.lent, n.c.now()+int64(ttl))
	return ttl
}

// lend is ttl for a name that the kernel is about to get. n.mu is held.
func (d *dirState) lend(n *node, name string) time.Duration {
	return n.c.lendName(n.ino, name, d.ttl(n))
}

// begin returns the node of a directory, pinned for an operation on its names.
func (c *Client) begin(dir inode.Ino) *node {
	n := c.table.get(dir)
	n.mu.Lock()
	n.directory()
	n.mu.Unlock()
	return n
}

// NameLent is for a cache that has got its names from Lookup and the like. lent: it may have this name, and the Notifier
// has not been told to drop it. backed: the Notifier will be told before another mount changes the name.
func (c *Client) NameLent(parent inode.Ino, name string) (lent, backed bool) {
	n := c.table.find(parent)
	if n == nil {
		return false, false
	}
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dir == nil {
		return false, false
	}
	_, noted := n.dir.names[name]
	lent = noted || len(n.dir.voided) > 0 || n.dir.telling > 0 || len(n.dir.inherited) > 0
	return lent, noted && n.dir.lend(n, name) > 0
}
