package client

import (
	"context"
	"maps"
	"strings"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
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
	req, err := questionOf(what, args)
	if err != nil {
		return nil, err
	}
	var reply wire.AdminReply
	err = c.ses.Do(c.ses.Requiring(ctx, needs, refusal), req, &reply, nil)
	return reply.JSON, err
}

// questionOf makes the message for a question. Those not listed can be repeated as they are.
func questionOf(what string, args []byte) (wire.Message, error) {
	switch what {
	case wire.AskTrashRestore, wire.AskTrashRestoreSome, wire.AskTrashPurge, wire.AskTrashPurgeSome,
		wire.AskCopyTree, wire.AskDropCopy, wire.AskShare, wire.AskEditClass, wire.AskRepair,
		wire.AskSet, wire.AskSetGoal, wire.AskSetFlags, wire.AskSetClass, wire.AskSetArchive:
		m := &onceQuestion{what: what}
		if err := json.Unmarshal(args, &m.args); err != nil || m.args == nil {
			return nil, status.Errorf(status.BadMessage, "the arguments of %q are not a JSON object", what)
		}
		return m, nil
	}
	return &wire.Admin{What: what, Args: args}, nil
}

// onceQuestion is sent as a wire.Admin, with wire.OnceArgs among its arguments.
type onceQuestion struct {
	wire.Once
	what string
	args map[string]json.RawMessage
}

func (*onceQuestion) Kind() wire.Kind         { return wire.KindAdmin }
func (m *onceQuestion) Fields(c *codec.Codec) { m.admin().Fields(c) }

func (m *onceQuestion) admin() *wire.Admin {
	args := maps.Clone(m.args)
	args["once"], _ = json.Marshal(m.Once) // two numbers
	text, _ := json.Marshal(args)          // they have come from JSON
	return &wire.Admin{What: m.what, Args: text}
}

// Cluster is the identity of the cluster, as its status shows it.
func (c *Client) Cluster() string { return c.ses.Cluster() }

// Do sends a request of which the client itself knows nothing, and again to each new leader.
func Do(ctx context.Context, c *Client, request, reply wire.Message) error {
	return c.ses.Do(ctx, request, reply, nil)
}

// settle waits until the master knows all async operations that name n.
func (c *Client) settle(ctx context.Context, n *node) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proto.AwaitLogged(ctx)
}

// ask is session.Do for a request about the inode, after the master has logged its creation.
func (n *node) ask(ctx context.Context, req, reply wire.Message, install func(*session.Call, error)) error {
	n.mu.Lock()
	err := n.proto.AwaitMade(ctx)
	n.mu.Unlock()
	if err != nil {
		return err
	}
	return n.c.ses.Do(ctx, req, reply, install)
}
