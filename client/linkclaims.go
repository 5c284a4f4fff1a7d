package client

import (
	"context"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/inode"
)

// Other mounts see the link count of a file under its other names, so a name of it is removed early only under W on the
// file. Asking for W costs a round trip, where the removal would wait for the changelog. For a program that removes
// one such name after the other, as rm -rf of a backup does, the prefetcher asks ahead.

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
	c.prefetch.use(n.ino, prefetch.Unlink)
	p.mu.Lock()
	useful := lacks && p.changeable()
	p.mu.Unlock()
	if !useful || !c.early.ready() || !n.namedElsewhereThan(p, name) {
		return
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

// claimW asks for W once, unless a request that is in work brings it. It goes back when it is not used.
func (n *node) claimW(ctx context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.awaitAsked(ctx); n.phase(inode.W) != caps.Absent {
		return
	}
	if got, _ := n.proto.Acquire(ctx, inode.W); got { // an error comes again with the removal
		n.c.early.watch(n)
		n.leave(inode.W)
	}
}
