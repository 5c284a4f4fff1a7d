package client

import (
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// recall serves a wire.Recall, on the read goroutine. What the answer waits for is done elsewhere.
func (c *Client) recall(r *link.Request, m *wire.Recall) {
	c.met.recalls.Add(len(m.Items))
	nodes := make([]*node, len(m.Items))
	for i := range m.Items {
		nodes[i] = c.table.get(m.Items[i].Ino)
	}
	finish := c.proto.Recall(m, protosOf(nodes), func(reply *wire.RecallReply) { r.Reply(reply, nil, nil) })
	if !c.spawn(func() { finish(); unpinAll(nodes) }) {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}
