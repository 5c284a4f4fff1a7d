package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// grant notes the capabilities that a reply to call k brought. mu is held; it runs on the read goroutine.
func (n *node) grant(k *session.Call, r inode.Rights, asked inode.Rights) {
	n.proto.Grant(k.Num(), r, asked)
}

// learn takes over attributes that the master sent. mu is held.
func (n *node) learn(a *inode.Attr) { n.proto.Learn(a) }

// seen merges attributes of a reply and returns what to answer: the local
// view, when there is one. mu is held.
func (n *node) seen(a *inode.Attr) Node {
	n.life.Found(a)
	n.learn(a)
	if n.known && n.can(inode.R) {
		n.sawSize(n.attr.Size, true)
		return Node{Attr: n.attr, AttrTTL: n.c.ttl()}
	}
	n.sawSize(a.Size, false)
	shown := *a
	if shown.Version = 0; n.proto.Ahead() {
		shown = n.proto.Shown(&shown)
	}
	return Node{Attr: shown}
}

// ttl is how long the kernel may rely on what a right backs now.
func (c *Client) ttl() time.Duration { return max(0, c.ses.Left()/8*7) }

// enter waits until capability r (R or W) is held and returns with mu held and one use of it counted. A revocation
// waits for leave. After an error mu is not held.
func (n *node) enter(ctx context.Context, r inode.Rights) error {
	n.mu.Lock()
	err := n.proto.Enter(ctx, r)
	if err != nil {
		n.mu.Unlock()
	}
	return err
}

// phase is how far capability r is for whoever wants to use it. mu is held.
func (n *node) phase(r inode.Rights) caps.Phase { return n.proto.Phase(r) }

// leave ends a use of enter. mu is held.
func (n *node) leave(r inode.Rights) { n.proto.Leave(r) }

// endHold is fileproto.Inode.EndHold. mu is not held.
func (n *node) endHold() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proto.EndHold()
}

// reportLeft fails the writes that a freed file has not delivered, if it may exist outside the root of a credential.
// mu is held.
func (n *node) reportLeft() {
	if n.c.Rule() == nil || !n.life.Linked() || n.data.Secured() || !n.data.Undelivered() && !n.data.Stranded() {
		return
	}
	err := status.Errorf(status.Stale, "inode %d was removed, or moved out of the credential's directory", n.ino)
	n.data.Fail(err)
	n.c.log.Error("what was written is lost", "inode", uint64(n.ino), "err", err)
}

// confirm keeps of the capabilities only those in r, after a new connection was made.
// It tells whether the kernel has to forget the inode.
func (n *node) confirm(r inode.Rights) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.keepOnly(r)
}

// keepOnly is confirm with mu held.
func (n *node) keepOnly(r inode.Rights) bool {
	loss := n.proto.Confirm(r)
	if loss.Gone&inode.W != 0 && n.data != nil {
		n.c.lostW.Add(1)
	}
	if loss.Gone&inode.D != 0 {
		n.dropNames()
	}
	return loss.Invalidate
}

// dropR forgets all that only R made good. mu is held.
func (n *node) dropR() {
	n.target = nil
	n.xattrs.clear()
	if n.dir != nil {
		n.dir.parent = 0
	}
	n.read = 0 // if it was set elsewhere the master sees that it was read before
	if n.first = nil; n.data != nil {
		n.data.layout.Clear()
	}
	if n.hadData {
		n.c.reader.Suspend(readFile{n})
	}
}
