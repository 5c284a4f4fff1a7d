package client

import (
	"context"
	"slices"
	"sync"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/optim"
)

// Other mounts see the link count of a file under its other names, so a name of it is removed early only under W on the
// file. Asking for W costs a round trip, where the removal would wait for the changelog. For a program that removes
// one such name after the other, as rm -rf of a backup does, W is asked for ahead on the files beside it.
//
// That takes R from other mounts, and with it their cached pages. So it grows like read-ahead: each removal earns the
// right to ask for a few files ahead.

const (
	aheadEarned = 2   // files for each removal
	aheadMost   = 128 // on each side of the one that is removed
	aheadFor    = 1e9 // ns after the last removal at which what was earned is gone
)

// linkCredit is for how many files W may be asked for ahead.
type linkCredit struct {
	mu    sync.Mutex
	files int
	last  int64 // monotonic: of the last removal
}

// earn notes a removal.
func (l *linkCredit) earn(now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now-l.last > aheadFor || l.last == 0 {
		l.files = -aheadEarned // a single removal asks for nothing ahead
	}
	l.files, l.last = min(l.files+aheadEarned, 4*aheadMost), now
}

// spend takes the credit for one file, if there is any.
func (l *linkCredit) spend() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files <= 0 {
		return false
	}
	l.files--
	return true
}

// left says whether there is any.
func (l *linkCredit) left() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files > 0
}

// claimLinked asks for W on the file that is about to lose a name in p, if that is all that an early removal lacks.
// If W does not come the master answers the removal.
func (c *Client) claimLinked(ctx context.Context, p *node, name string) {
	n, _ := p.named(name)
	if n == nil {
		return
	}
	defer n.unpin()
	n.mu.Lock()
	linked, lacks := n.known && n.namedElsewhere(1), n.lacksW()
	n.mu.Unlock()
	if !linked {
		return
	}
	c.links.earn(c.now())
	p.mu.Lock()
	useful := lacks && p.changeable()
	p.mu.Unlock()
	if !useful || !c.early.ready() || !n.namedElsewhereThan(p, name) {
		return
	}
	if c.links.left() && !c.cfg.disabled.Has(optim.LinkClaims) {
		c.claimBeside(p, n.ino)
	}
	n.claimW(ctx)
}

// namedElsewhereThan is namedElsewhere for the names that are known in p.
func (n *node) namedElsewhereThan(p *node, name string) bool {
	here := p.namesOf(n.ino, name)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.namedElsewhere(here)
}

// lacksW says whether n is a file with several names on which W can be asked for, or is being asked for. mu is held.
func (n *node) lacksW() bool {
	phase := n.phase(inode.W)
	return n.removable(false) && n.namedElsewhere(1) && !n.making && (phase == caps.Absent || phase == caps.Asked)
}

// claimW asks for W once, or waits for the answer to a request that is in work. It goes back when it is not used.
func (n *node) claimW(ctx context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.phase(inode.W) != caps.Absent {
		for n.phase(inode.W) == caps.Asked && n.await(ctx) == nil {
		}
		return
	}
	if got, _ := n.proto.Acquire(ctx, inode.W); got { // an error comes again with the removal
		n.c.early.watch(n)
		n.leave(inode.W)
	}
}

// claimBeside begins to ask for W on the files of p whose numbers are next to ino. Programs go through a large
// directory as it is listed or by these numbers, and both is about the order in which its files were made.
func (c *Client) claimBeside(p *node, ino inode.Ino) {
	p.mu.Lock()
	inos := p.dir.sorted()
	p.mu.Unlock()
	at, _ := slices.BinarySearch(inos, ino)
	for step := 1; step <= aheadMost; step++ {
		for _, i := range [2]int{at - step, at + step} {
			if i >= 0 && i < len(inos) && !c.claimAhead(inos[i]) {
				return
			}
		}
	}
}

// claimAhead begins to ask for W on a file that lacks it; false: the credit is used up.
func (c *Client) claimAhead(ino inode.Ino) (more bool) {
	n := c.table.find(ino)
	if n == nil {
		return true
	}
	n.mu.Lock()
	lacks := n.lacksW() && n.phase(inode.W) == caps.Absent
	n.mu.Unlock()
	more = !lacks || c.links.spend()
	if !lacks || !more || !c.spawn(func() { n.claimW(c.ctx); n.unpin() }) {
		n.unpin()
	}
	return more
}

// sorted returns the inodes that had names in the directory when this was first asked since it was listed, by their
// numbers. The slice is never changed. The node's mu is held.
func (d *dirState) sorted() []inode.Ino {
	if d.byNumber == nil {
		d.byNumber = make([]inode.Ino, 0, len(d.names))
		for _, ino := range d.names {
			if ino != 0 {
				d.byNumber = append(d.byNumber, ino)
			}
		}
		slices.Sort(d.byNumber)
		d.byNumber = slices.Compact(d.byNumber)
	}
	return d.byNumber
}
