package client

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// recallWork is one item of a recall on its way to the answer.
type recallWork struct {
	caps.Revocation
	n     *node
	names []string
	paged bool // the kernel may have pages
}

// beginRecall marks the capabilities as revoked.
func (c *Client) beginRecall(item *wire.RecallItem) *recallWork {
	n := c.table.get(item.Ino)
	n.mu.Lock()
	defer n.mu.Unlock()
	w := &recallWork{n: n, names: item.Names, paged: n.data != nil || n.dir == nil && !n.known}
	if len(item.Names) > 0 {
		w.Revocation = n.caps.RevokeNames()
		if n.dir != nil {
			n.dir.changed(n, item.Names)
		}
		return w
	}
	w.Revocation = n.caps.Revoke(item.Keep)
	if w.Gone&inode.D != 0 && n.dir != nil {
		n.dir.void(n)
	}
	n.cond.Broadcast()
	return w
}

// recall does what the answer waits for, and answers.
func (c *Client) recall(r *link.Request, work []*recallWork) {
	c.surrender(work)
	c.notifyRecall(work)
	reply := &wire.RecallReply{}
	for _, w := range work {
		n := w.n
		n.mu.Lock()
		n.caps.Surrender(w.Revocation)
		if n.opens > 0 {
			n.told = true
			reply.Open = append(reply.Open, n.ino)
		}
		n.mu.Unlock()
	}
	r.Reply(reply, nil, nil)
	mark := c.ses.Mark()
	for _, w := range work {
		w.n.endRevocation(w.Revocation, mark)
		w.n.unpin()
	}
}

// surrender waits for the uses of what was recalled, tells the master what was
// done under it and forgets what was known by it.
func (c *Client) surrender(work []*recallWork) {
	var wrote []*node
	for _, w := range work {
		n := w.n
		n.mu.Lock()
		for n.caps.Used(w.Gone) || w.Gone&inode.W != 0 && (w.Wrote && n.setting > 0 || n.dir != nil && n.early > 0) {
			c.early.push()
			n.cond.Wait(&n.mu, nil)
		}
		if w.Wrote && w.Gone&inode.W != 0 && n.data != nil && !slices.Contains(wrote, n) {
			wrote = append(wrote, n)
		}
		n.mu.Unlock()
	}
	c.giveBack(wrote)
	for _, w := range work {
		if w.Gone&inode.R != 0 {
			w.n.mu.Lock()
			w.n.dropR()
			w.n.mu.Unlock()
		}
	}
}

// endRevocation makes the node usable again, for requests made from now on.
func (n *node) endRevocation(r caps.Revocation, mark uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.caps.Answered(r, mark)
	n.cond.Broadcast()
}

// giveBack tells the master everything that was done under W, which has been
// recalled on all of nodes: nothing new can be written meanwhile. Files are
// written and committed together, since a listing by another mount recalls W on
// all that was just made.
func (c *Client) giveBack(nodes []*node) {
	slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.ino, b.ino) }) // all claim in this order
	for c.ctx.Err() == nil {
		left := nodes[:0:0]
		for _, n := range nodes {
			n.mu.Lock()
			if !n.dead && n.holdsW() && !n.data.Stranded() && n.data.Pending() {
				n.data.Push()
				n.dispatch()
				left = append(left, n)
			}
			n.mu.Unlock()
		}
		if len(left) == 0 {
			return
		}
		nodes = left
		for _, n := range nodes {
			n.mu.Lock()
			stamp := n.data.Stamp()
			n.awaitWithW(func() bool { return n.data.Settled(stamp) })
			n.mu.Unlock()
		}
		c.syncFiles(nodes)
		var ready []*node
		for _, n := range nodes {
			n.mu.Lock()
			if n.awaitWithW(func() bool { return !n.data.Claimed() }) && n.data.AtRest() {
				n.data.Claim()
				ready = append(ready, n)
			}
			n.mu.Unlock()
		}
		c.survey(ready, writeback.CommitAll)
		c.commit(c.ctx, ready, writeback.CommitAll)
		if len(ready) < len(nodes) {
			c.sleep(c.ctx, time.Millisecond)
		}
	}
}

// awaitWithW waits for ok; false: W was lost meanwhile, or the client is closed. Unwritten data is
// then written only when W can be had again, for which the answer to the recall is needed: so
// who gives W back must not wait for that. mu is held before and after.
func (n *node) awaitWithW(ok func() bool) bool {
	for !n.dead && !n.data.Stranded() {
		if ok() {
			return true
		}
		if n.await(n.c.ctx) != nil {
			return false
		}
	}
	return false
}
