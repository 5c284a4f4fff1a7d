package client

import (
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// recall serves a wire.Recall, on the read goroutine. What the answer waits for is done elsewhere.
func (c *Client) recall(r *link.Request, m *wire.Recall) {
	c.met.recalls.Add(len(m.Items))
	if c.table.revokePacked(m.Items) {
		r.Reply(&wire.RecallReply{}, nil, nil)
		c.table.fence(m.Items, c.ses.Mark())
		return
	}
	nodes := make([]*node, len(m.Items))
	for i := range m.Items {
		nodes[i] = c.table.get(m.Items[i].Ino)
	}
	finish := c.proto.Recall(m, protosOf(nodes), func(reply *wire.RecallReply) { r.Reply(reply, nil, nil) })
	if !c.spawn(func() { finish(); unpinAll(nodes) }) {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}

// recallChunk serves a wire.RecallChunk.
func (c *Client) recallChunk(r *link.Request) {
	var m wire.RecallChunk
	err := r.Decode(&m)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	c.met.chunkRecalls.Inc()
	n := c.table.get(m.Ino)
	started := c.spawn(func() {
		defer n.unpin()
		n.proto.YieldChunk(&m)
		r.Reply(&wire.Empty{}, nil, nil)
	})
	if !started {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}
