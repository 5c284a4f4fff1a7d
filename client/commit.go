package client

import (
	"context"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// commit sends one Commit for nodes that the caller has claimed, and unclaims
// them. What it reports as written must be durable already. The result has an
// error for each node.
func (c *Client) commit(ctx context.Context, nodes []*node, how writeback.How) []error {
	req := &wire.Commit{}
	errs := make([]error, len(nodes))
	var sent []int
	for i, n := range nodes {
		n.mu.Lock()
		if f, ok := n.data.compose(how); ok {
			req.Files = append(req.Files, f)
			sent = append(sent, i)
		} else {
			if !n.dead && !n.making && (!n.holdsW() || n.data.Stranded()) {
				errs[i] = status.Errorf(status.NoLease, "inode %d: capability W was lost", n.ino)
			}
			n.data.Unclaim()
		}
		n.dispatch()
		n.mu.Unlock()
	}
	if len(sent) == 0 {
		return errs
	}
	c.met.commits.Inc()
	c.met.committed.Add(len(sent))
	var reply wire.CommitReply
	err := c.ses.Do(context.WithoutCancel(ctx), req, &reply, func(k *session.Call, err error) {
		for j, i := range sent {
			errs[i] = nodes[i].data.committed(&req.Files[j], &reply, j, err)
		}
	})
	if err == nil {
		return errs
	}
	// Nobody installs an answer any more when the client is closed, and somebody
	// may still do so later when the caller's patience was over.
	failed := make([]error, len(nodes))
	for _, i := range sent {
		failed[i] = err
		if c.ctx.Err() != nil {
			nodes[i].mu.Lock()
			nodes[i].data.Unclaim()
			nodes[i].dispatch()
			nodes[i].mu.Unlock()
		}
	}
	return failed
}

// compose says what to tell the master of n; false: nothing. n.mu is held.
func (d *fileData) compose(how writeback.How) (wire.CommitFile, bool) {
	n := d.n
	if n.setting > 0 {
		n.enqueueSets() // this Commit may overtake the line
	}
	a, closed := &n.attr, n.closed()
	m := wire.CommitFile{
		Ino: n.ino, Size: a.Size, Mtime: a.Mtime, Ctime: a.Ctime, Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Atime: a.Atime,
		DropW: how == writeback.CommitIdle && closed && !n.caps.Revoking(inode.W) && n.setting == 0,
	}
	if n.dead || n.making || !n.holdsW() {
		return m, false
	}
	useful := d.Compose(n.c.now(), how, closed, &m)
	if useful {
		d.bill.reportPages(&m)
	}
	return m, useful
}

// committed takes the master's answer about one file, on the read goroutine,
// and ends the claim.
func (d *fileData) committed(m *wire.CommitFile, reply *wire.CommitReply, i int, err error) error {
	n := d.n
	if err == nil {
		if i >= len(reply.Codes) || i >= len(reply.Attrs) {
			err = status.Errorf(status.BadMessage, "commit of inode %d was not answered", n.ino)
		} else if code := status.Code(reply.Codes[i]); code != status.OK {
			err = status.Errorf(code, "commit of inode %d", n.ino)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.dispatch()
	defer d.Unclaim()
	if n.dead && err != nil {
		err = status.Stale // whatever the answer was
	}
	if m.DropW { // if it did not go with a connection meanwhile
		n.caps.Downgrade()
	}
	if status.CodeOf(err) == status.NoLease {
		n.caps.Drop(inode.W)
	}
	d.Committed(n.c.now(), m, err)
	switch {
	case n.dead:
		return nil
	case gone(err):
		n.bury()
		return nil // nothing is left that could be told
	case status.CodeOf(err) == status.NoLease:
		return err
	case err != nil:
		d.Fail(err)
		n.c.log.Error("the master refused a commit", "inode", uint64(n.ino), "err", err)
		if m.DropW {
			n.caps.Drop(inode.R)
			n.dropR()
		}
		return err
	}
	a := &reply.Attrs[i]
	d.Told(m, a.Size, a.Mtime, n.attr.Size)
	d.bill.pagesCommitted()
	n.settle()
	d.Unclaim() // the master's view is the newer one, but for what has changed since
	blocks := n.attr.Blocks
	if n.learn(a); n.attr.Blocks != blocks {
		n.tellAttr() // a chunk that was made ahead is gone
	}
	return nil
}
