package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/internal/optim"
)

// A program that walks through files by their names, without a listing, would ask the master for each. So lookups that
// miss in quick succession have the directory read in the background, with attributes and the places of small files.
// What is fetched in vain is bounded by a multiple of the misses. Numbered names are left to series.go.

const (
	walkGap       = 50 * time.Millisecond // between two misses of one walk
	walkAfterLoss = time.Second           // in which a mount that has lost D and has W again fetches nothing
	walkMisses    = 8                     // that earn a page
	walkPage      = 256                   // entries
	walkMostDir   = 8                     // a directory with more than this part of the table of inodes would displace it
)

// walk is the run of misses in one directory. Guarded by node.mu.
type walk struct {
	last    int64 // monotonic: of the last miss
	misses  int   // that have not been spent on a page
	listing *Dir  // nil: no page was fetched yet
	busy    bool  // a goroutine fetches
}

// missed notes that the master has answered a lookup in the directory, and begins to fetch its entries if that pays.
func (n *node) missed(name string, found bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if found && n.found(name, true) || n.c.cfg.disabled.Has(optim.StatAhead) {
		return
	}
	c, d, now := n.c, n.dir, n.c.now()
	if !n.can(inode.D) || n.inTrash() || n.ino.IsSnapDir() || n.attr.Size > uint64(c.table.limit.Load()/walkMostDir) {
		return
	}
	if n.can(inode.W) && d.lost != 0 && now < d.lost+int64(walkAfterLoss) { // the next turn would void the page
		return
	}
	w := &d.walk
	if !w.busy && now-w.last > int64(walkGap) {
		*w = walk{}
	}
	w.last = now
	if w.misses++; w.misses < walkMisses || w.busy || w.listing != nil && w.listing.end || c.policy.enabled(auth.Readdir) != nil {
		return
	}
	if w.listing == nil {
		w.listing = &Dir{c: c, n: n, ahead: true}
	}
	n.pin()
	if w.busy = c.spawn(func() { n.fetchAhead(c.ctx, w) }); !w.busy {
		n.unpin()
	}
}

// fetchAhead fetches the pages that w has earned, and unpins n.
func (n *node) fetchAhead(ctx context.Context, w *walk) {
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	for d := w.listing; w.misses >= walkMisses && !d.end && n.can(inode.D); {
		w.misses -= walkMisses
		n.mu.Unlock()
		if err := d.fetch(ctx, d.at); err != nil || len(d.page) == 0 {
			d.end = true
		} else {
			d.at, d.page = d.page[len(d.page)-1].Cookie, nil
		}
		n.mu.Lock()
	}
	w.busy, w.last = false, n.c.now()
	n.cond.Broadcast()
}
