package client

import (
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/revoke"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// recalled is a pinned node in a recall.
type recalled struct {
	*node
	paged bool // the kernel may have pages
}

// recallWork is one item of a recall on its way to the answer.
type recallWork = revoke.Item[recalled]

// beginRecall marks the capabilities as revoked.
func (c *Client) beginRecall(item *wire.RecallItem) *recallWork {
	n := c.table.get(item.Ino)
	n.mu.Lock()
	defer n.mu.Unlock()
	w := revoke.Begin(recalled{n, n.data != nil || n.dir == nil && !n.known}, &n.caps, item)
	if len(item.Names) > 0 {
		if n.dir != nil {
			n.dir.changed(n, item.Names)
		}
		return w
	}
	if w.Gone&inode.D != 0 && n.dir != nil {
		n.dir.void(n)
	}
	n.cond.Broadcast()
	return w
}

// recall does what the answer waits for, and answers.
func (c *Client) recall(r *link.Request, work []*recallWork) { c.runRevocation(revoke.New(work), r) }

// giveBack tells the master everything that was done under W. Nothing new is written meanwhile.
func (c *Client) giveBack(nodes []*node) {
	work := make([]*recallWork, len(nodes))
	for i, n := range nodes {
		work[i] = &recallWork{Node: recalled{node: n}, Ino: n.ino}
	}
	c.runRevocation(revoke.Deliver(work), nil)
}

// runRevocation carries out the steps of m.
func (c *Client) runRevocation(m *revoke.Machine[recalled], r *link.Request) {
	for step, work := m.Next(); step != revoke.Done; step, work = m.Next() {
		switch step {
		case revoke.Sync:
			c.syncFiles(recalledNodes(work))
		case revoke.Commit:
			nodes := recalledNodes(work)
			c.survey(nodes, writeback.CommitAll)
			c.commit(c.ctx, nodes, writeback.CommitAll)
		case revoke.Pause:
			c.sleep(c.ctx, time.Millisecond)
		case revoke.Invalidate:
			c.notifyRecall(work)
		case revoke.Answer:
			c.answerRecall(r, work)
		default:
			for _, w := range work {
				w.Node.advance(step, w)
			}
		}
	}
}

func recalledNodes(work []*recallWork) []*node {
	nodes := make([]*node, len(work))
	for i, w := range work {
		nodes[i] = w.Node.node
	}
	return nodes
}

// advance carries out a step that needs the node's lock.
func (n recalled) advance(step revoke.Step, w *recallWork) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for !w.Advance(step, n.revokeView()) {
		if step == revoke.Drain {
			n.c.early.push()
			n.cond.Wait(&n.mu, nil)
		} else {
			_ = n.await(n.c.ctx) // the view tells that the client is closed
		}
	}
	switch step {
	case revoke.Push:
		n.dispatch()
	case revoke.Forget:
		n.dropR()
	}
}

// revokeView describes the node to package revoke. mu is held.
func (n *node) revokeView() revoke.View {
	v := revoke.View{
		Caps: &n.caps, Dead: n.dead || n.c.ctx.Err() != nil,
		Making: n.making, Setting: n.setting > 0, Naming: n.dir != nil && n.early > 0,
	}
	if n.data != nil {
		v.Data = &n.data.File
	}
	return v
}

func (c *Client) answerRecall(r *link.Request, work []*recallWork) {
	reply := &wire.RecallReply{}
	for _, w := range work {
		n := w.Node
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
		w.Node.endRevocation(w.Revocation, mark)
		w.Node.unpin()
	}
}

// endRevocation makes the node usable again, for requests made from now on.
func (n *node) endRevocation(r caps.Revocation, mark uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.caps.Answered(r, mark)
	n.cond.Broadcast()
}
