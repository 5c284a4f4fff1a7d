package client

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/nameproto"
)

// dirState is what a node has beyond the attributes if it is a directory. It is guarded by node.mu.
type dirState struct {
	names  nameproto.Dir
	kernel kernelNames

	parent inode.Ino // known under R; 0: it is not
	lost   int64     // monotonic: when D was last revoked; 0: never
	passed int64     // monotonic: when a listing last ended that had the attributes of its entries; 0: never
	ahead  uint64    // the cookie after the last page that the prefetcher has listed

	quota  inode.Ino // the nearest directory with a quota, from this one upwards; 0: none
	placed bool      // it is known, and stays so as long as W is held
}

// kernelNames is what the kernel may have cached of a directory.
type kernelNames struct {
	until     int64    // monotonic: when the last TTL ends
	voided    []string // names that are no longer backed
	telling   int      // goroutines that have taken names from voided and pass them to the Notifier
	inherited []string // names from an earlier process
}

// directory returns the state of n as a directory. mu is held.
func (n *node) directory() *dirState {
	if n.dir == nil {
		n.dir = &dirState{names: nameproto.Dir{Dir: dircache.New(host{n.c}, &n.caps)}}
	}
	return n.dir
}

// names returns the cached names of a directory for a use. mu is held.
func (n *node) names() *dircache.Dir {
	n.relied()
	return &n.directory().names.Dir
}

// lentSlack is by how many ns the TTL of a name may begin later in the kernel than here.
const lentSlack = 5e9

// dropNames forgets all names, if n is a directory. tellNames passes that on to the kernel. mu is held.
func (n *node) dropNames() { n.voidNames((*dircache.Dir).Drop) }

// voidNames is dropNames with another way to forget them. mu is held.
func (n *node) voidNames(forget func(*dircache.Dir)) {
	d := n.dir
	if d == nil {
		return
	}
	if n.c.notifier() != nil && n.c.now() < d.kernel.until+lentSlack {
		d.kernel.voided = append(d.kernel.voided, d.names.Names()...)
	}
	forget(&d.names.Dir)
	d.ahead = 0
	n.c.prefetch.forget(n.ino)
}

// lend returns for how long the kernel may keep this meaning of a name in the directory. mu is held.
func (n *node) lend(name string, ino inode.Ino) time.Duration {
	ttl := n.c.ttl()
	if ttl == 0 || n.attr.Extra&inode.NoEntryCache != 0 || !n.names().Lend(name, ino) {
		return 0
	}
	n.dir.kernel.until = max(n.dir.kernel.until, n.c.now()+int64(ttl))
	return n.c.lendName(n.ino, name, ttl)
}

// begin returns the node of a directory, pinned for an operation on its names.
func (c *Client) begin(dir inode.Ino) *node {
	n := c.table.get(dir)
	n.mu.Lock()
	n.directory()
	n.mu.Unlock()
	return n
}

// CachedNames lists the names in a directory that a cache may have got from Lookup and the like.
func CachedNames(c *Client, dir inode.Ino) []string {
	n := c.begin(dir)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Concat(n.dir.names.Names(), n.dir.kernel.voided, n.dir.kernel.inherited)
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
	noted, k := n.dir.names.Has(name), &n.dir.kernel
	ino, _ := n.dir.names.Lookup(name)
	return noted || len(k.voided) > 0 || k.telling > 0 || len(k.inherited) > 0, noted && n.lend(name, ino) > 0
}
