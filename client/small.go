package client

import (
	"sync"

	"github.com/varvefs/varve/link"
)

// smallFiles are closed files whose few bytes have not left yet. Those of gatherTime leave together: each by itself
// would cost a system call for every copy, and at its chunkserver a wakeup and a write to the disk. Until then the bytes
// are dirty like any others, so whoever needs them sooner sends them.
type smallFiles struct {
	mu    sync.Mutex
	nodes []*node // pinned
}

// sendSoon has what was written to n sent with the next small files. mu is held.
func (n *node) sendSoon() {
	if n.proto.Async.Making {
		return // it has no lease yet; the answer to its creation calls this again
	}
	s := &n.c.small
	s.mu.Lock()
	s.nodes = append(s.nodes, n.pin())
	first := len(s.nodes) == 1
	s.mu.Unlock()
	if first {
		n.c.spawn(n.c.sendSmall)
	}
}

// sendSmall lets small files gather, and sends them.
func (c *Client) sendSmall() {
	c.sleep(c.ctx, gatherTime)
	c.small.mu.Lock()
	nodes := c.small.nodes
	c.small.nodes = nil
	c.small.mu.Unlock()
	c.sendTogether(nodes)
	for _, n := range nodes {
		n.unpin()
	}
}

// sendTogether sends what was written to some files, with one system call for each chunkserver.
func (c *Client) sendTogether(nodes []*node) {
	used := make(map[*link.Conn]struct{})
	for _, n := range nodes {
		n.mu.Lock()
		if n.data != nil && n.life.KeepsWrites() {
			n.data.Push()
			n.data.workHere(func(conn *link.Conn) { used[conn] = struct{}{} })
		}
		n.mu.Unlock()
	}
	for conn := range used {
		conn.Flush()
	}
}
