package client

import (
	"context"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Ask puts a tool's question about an inode to the master; args and the answer are JSON (see wire.Admin).
func (c *Client) Ask(ctx context.Context, ino inode.Ino, what string, args []byte) (answer []byte, err error) {
	return c.AskRequiring(ctx, 0, nil, ino, what, args)
}

// AskRequiring is Ask for a question that only a master with some features may get. With another it returns refusal.
func (c *Client) AskRequiring(
	ctx context.Context, needs wire.Features, refusal error, ino inode.Ino, what string, args []byte,
) (answer []byte, err error) {
	if n := c.table.find(ino); n != nil {
		err := n.tell(ctx) // whose it is, for example
		n.unpin()
		if err != nil {
			return nil, err
		}
	}
	await := c.tellAsync                  // names and modes of the directories above
	if strings.HasPrefix(what, "trash") { // as wire.AskTrashList
		await = c.awaitRemovals
	}
	if err := await(ctx); err != nil {
		return nil, err
	}
	var reply wire.AdminReply
	err = c.ses.Do(c.ses.Requiring(ctx, needs, refusal), &wire.Admin{What: what, Args: args}, &reply, nil)
	return reply.JSON, err
}

// Cluster is the identity of the cluster, as its status shows it.
func (c *Client) Cluster() string { return c.ses.Cluster() }

// Do sends a request of which the client itself knows nothing, and again to each new leader.
func Do(ctx context.Context, c *Client, request, reply wire.Message) error {
	return c.ses.Do(ctx, request, reply, nil)
}
