package client

import (
	"context"
	"sync"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Names and the targets of symbolic links outlive R and D (shed.go). A program that misses one of their inodes regains
// many with one request. Package dircache decides which, and what is still valid.

// inactivePerNode is how many inactive inodes and names are kept for each node that the table may have.
const inactivePerNode = 2

// inactive guards the list of inodes whose capabilities have gone back. mu is a leaf.
type inactive struct {
	mu    sync.Mutex
	list  *dircache.Inactive
	asked map[inode.Ino]chan struct{} // that are being revalidated; closed afterwards
}

// kept returns what is to outlive the node's capabilities; false: nothing. mu is held.
func (n *node) kept() (dircache.Kept, bool) {
	k := dircache.Kept{Ino: n.ino, Order: n.order, Contents: dircache.KeepTarget(n.proto.Version(), n.target)}
	if n.dir != nil {
		k.Contents = n.dir.names.Keep()
	}
	versioned := n.c.ses.Features().Has(wire.Release6)
	return k, versioned && n.caps.Held() != 0 && n.life.Linked() && !n.ino.IsSnapDir()
}

func (s *inactive) add(idle []dircache.Kept, nodes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list.Add(idle, int(inactivePerNode*nodes))
}

func (s *inactive) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list.Size()
}

// begin returns the batch to send for an inode, and end must follow. If another call has sent it there is only done, and
// if the inode is not inactive there is neither.
func (s *inactive) begin(ino inode.Ino, most int) (batch []dircache.Kept, done chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if batch = s.list.Batch(ino, most); len(batch) == 0 {
		return nil, s.asked[ino]
	}
	done = make(chan struct{})
	for _, k := range batch {
		s.asked[k.Ino] = done
	}
	return batch, done
}

func (s *inactive) end(batch []dircache.Kept, done chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range batch {
		delete(s.asked, k.Ino)
	}
	close(done)
}

// firstUse reports whether the node was revalidated and not used since, and counts this use. mu is held.
func (n *node) firstUse() bool {
	if !n.use.regained {
		return false
	}
	n.use.regained = false
	s := &n.c.table.inactive
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list.Used()
	return true
}

// revalidate reports whether an inode was inactive. Then the caller looks into the cache again. After a refusal it
// finds nothing there, and asks the ordinary way. It fails only if the caller has waited long enough.
func (c *Client) revalidate(ctx context.Context, ino inode.Ino) (bool, error) {
	most := max(1, min(wire.MaxRevalidate, int(c.table.limit.Load()/listedPart)))
	if c.cfg.disabled.Has(optim.PrefetchEntries) {
		most = 1
	}
	batch, done := c.table.inactive.begin(ino, most)
	if done == nil {
		return false, nil
	}
	if batch == nil {
		Waits(ctx)
		select {
		case <-done:
			return true, nil
		case <-ctx.Done():
			return false, caller.Error(ctx)
		}
	}
	defer c.table.inactive.end(batch, done)
	req := &wire.Revalidate{Inos: make([]inode.Ino, len(batch))}
	for i := range batch {
		req.Inos[i] = batch[i].Ino
	}
	var reply wire.RevalidateReply
	err := c.ses.Do(c.ses.Requiring(ctx, wire.Release6, status.Unsupported), req, &reply, func(k *session.Call, err error) {
		if err == nil && len(reply.Inodes) == len(batch) {
			for i := range batch {
				c.installKept(k, batch[i], &reply.Inodes[i])
			}
		}
	})
	if err != nil && (ctx.Err() != nil || status.CodeOf(err) == status.Timeout) {
		return false, err
	}
	return true, nil
}

// revalidateUnless revalidates the inode unless cached, which runs under mu, finds what the caller needs.
func (n *node) revalidateUnless(ctx context.Context, cached func() bool) (err error) {
	n.mu.Lock()
	found := cached()
	if n.mu.Unlock(); !found {
		_, err = n.c.revalidate(ctx, n.ino)
	}
	return err
}

// installKept takes one item of the reply to a wire.Revalidate, on the read goroutine.
func (c *Client) installKept(k *session.Call, kept dircache.Kept, r *wire.Revalidated) {
	if r.Rights&inode.R == 0 {
		return
	}
	n := c.table.get(kept.Ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proto.Async.Any() || n.life.Freed() { // it has come into use by another way, and the reply may be older than that
		return
	}
	n.use.regained = !n.known
	n.grant(k, r.Rights, 0)
	if n.learn(&r.Attr); !n.caps.May(inode.R) || !n.fresh(k) {
		return
	}
	c.met.revalidated.Inc()
	if r.Attr.Kind == inode.Dir {
		n.directory().parent = r.Parent
		n.names().Install(k.Num(), dircache.Revalidated(kept, r))
	} else if n.target == nil {
		n.target = kept.Target(&r.Attr)
	}
}
