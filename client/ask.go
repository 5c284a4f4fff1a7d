package client

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Ask puts a tool's question about an inode to the master; args and the answer are JSON (see wire.Admin).
func (c *Client) Ask(ctx context.Context, ino inode.Ino, what string, args []byte) (answer []byte, err error) {
	if n := c.table.find(ino); n != nil {
		err := n.tell(ctx) // whose it is, for example
		n.unpin()
		if err != nil {
			return nil, err
		}
	}
	switch what {
	case wire.AskTrashList, wire.AskTrashRestore, wire.AskTrashPurge, wire.AskTrashRestoreSome, wire.AskTrashPurgeSome:
		c.tellRemovals(ctx)
	}
	var reply wire.AdminReply
	err = c.ses.Do(ctx, &wire.Admin{What: what, Args: args}, &reply, nil)
	return reply.JSON, err
}

// MasterFeatures waits until the leading master answers, and gives the features that it shares with this client.
func (c *Client) MasterFeatures(ctx context.Context) (wire.Features, error) {
	err := c.ses.Do(ctx, &wire.Ping{}, &wire.PingReply{}, nil)
	return c.ses.Features(), err
}

// Cluster is the identity of the cluster, as its status shows it.
func (c *Client) Cluster() string { return c.ses.Cluster() }
