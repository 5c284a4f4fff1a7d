package client

import (
	"context"
	"log/slog"
	"time"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const releaseEvery = 500 * time.Millisecond

// presence is whether an inode exists, and for whom: the master keeps one without a name as long as
// it believes that somebody has it open.
type presence struct {
	opens   int   // Files and Dirs
	told    bool  // the master believes that it is open here
	leaving int   // requests in work that say it is not: nobody opens it before the answer
	orphan  bool  // no name is left
	limbo   bool  // without a name and not open here: it is asked whether it still exists
	held    bool  // it has no name outside the trash, and the master keeps it for this client even if it is not open
	linger  int64 // monotonic: until then it stays held if the kernel cannot tell whether it is in use
	dead    bool  // it exists no more
}

// releaseLater has the master told that an inode is no longer open here. The
// node's mu is held.
func (c *Client) releaseLater(n *node) {
	c.laterMu.Lock()
	c.released[n.ino] = struct{}{}
	c.laterMu.Unlock()
}

// toLimbo is for an inode that has lost its last name and is not open here. It
// may be open in another mount, which then has to see what was written here; but
// mostly it is gone, and nothing should be sent for it. mu is held.
func (n *node) toLimbo() {
	if n.limbo = n.data != nil && n.data.Pending(); n.limbo || n.held {
		n.c.releaseLater(n)
	} else {
		n.bury()
	}
}

// leaveLimbo asks whether an inode in limbo still exists: then its unwritten
// data is written as that of any closed file.
func (c *Client) leaveLimbo(n *node) {
	var reply wire.AttrReply
	err := c.ses.Do(c.ctx, &wire.GetAttr{Ino: n.ino}, &reply, func(k *session.Call, err error) {
		if err == nil {
			c.installAttr(k, n.ino, &reply)
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.limbo = false
	if gone(err) {
		n.bury()
	}
}

// releaser sends what releaseLater has gathered, until the client is closed.
func (c *Client) releaser() {
	for c.sleep(c.ctx, releaseEvery) {
		c.releaseAll()
	}
}

// releaseAll tells the master of inodes that are no longer open. None of them is
// opened before the answer is here.
func (c *Client) releaseAll() {
	c.laterMu.Lock()
	list := c.released
	c.released = make(map[inode.Ino]struct{})
	c.laterMu.Unlock()
	req := &wire.Release{}
	var nodes []*node
	for ino := range list {
		n := c.table.get(ino)
		n.mu.Lock()
		wanted := !c.closing.Load() && n.usedByKernel() || n.undelivered() // the master forgets W with the last hold
		ok := !wanted && n.opens == 0 && n.leaving == 0 && n.early == 0
		if ok {
			n.told, n.held = false, false
			n.leaving++
			req.Rights = append(req.Rights, wire.Held{Ino: ino, Rights: n.caps.Held() & inode.S, Open: true})
			nodes = append(nodes, n)
		} else if n.opens == 0 {
			c.releaseLater(n)
		}
		n.mu.Unlock()
		if !ok {
			n.unpin()
		}
	}
	for len(req.Rights) > 0 {
		part := &wire.Release{Rights: req.Rights[:min(len(req.Rights), maxHeld)]}
		req.Rights = req.Rights[len(part.Rights):]
		if err := c.ses.Do(context.Background(), part, nil, nil); err != nil {
			c.warnOf(err, "release of closed files", slog.Int("files", len(part.Rights)))
		}
	}
	for _, n := range nodes {
		n.mu.Lock()
		n.leaving--
		n.cond.Broadcast()
		limbo := n.limbo || n.orphan && n.opens == 0 && !n.dead && n.data != nil && n.data.Pending() // the kernel has used it
		if n.orphan && n.opens == 0 && !limbo && !n.dead {
			n.bury()
		}
		if n.inTrash() && n.opens == 0 && !limbo && !n.dead && !n.undelivered() {
			n.forgo()
		}
		n.mu.Unlock()
		if limbo {
			c.leaveLimbo(n)
		}
		n.unpin()
	}
}
