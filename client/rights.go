package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/revoke"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// grant notes the capabilities that a reply to call k brought. mu is held; it runs on the read goroutine.
func (n *node) grant(k *session.Call, r inode.Rights, asked inode.Rights) {
	if had := n.holdsW(); !had {
		defer func() {
			if n.holdsW() {
				n.recounted()
				if n.data != nil { // other mounts may have written
					n.data.bill.forgetPages()
					n.data.gaveUp = false
				}
			}
		}()
	}
	if n.caps.Grant(k.Num(), r, asked)&(inode.W|inode.D) == inode.W|inode.D {
		n.c.early.watch(n)
		n.directory().refused = false
	}
}

// learn takes over attributes that the master sent. mu is held.
func (n *node) learn(a *inode.Attr) {
	if !n.can(inode.R) || n.known && (a.Gen < n.attr.Gen || n.early > 0) {
		return
	}
	local, shown := n.attr, n.known
	n.known, n.learned = true, n.c.now()
	n.attr = *a
	if n.read != 0 {
		n.attr.Atime = max(a.Atime, n.read)
	}
	if d := n.data; d == nil {
	} else if d.Learn(a.Size, a.Mtime, shown) {
		n.keepBlocks(&local)
	} else {
		n.attr.Size, n.attr.Mtime = local.Size, local.Mtime
		n.attr.Ctime = max(local.Ctime, a.Ctime)
		n.attr.Blocks = max(local.Blocks, a.Blocks)
		n.keepBlocks(&local)
		sets, kill := d.Local()
		if kill {
			n.attr.Mode, n.attr.Flags = local.Mode, local.Flags
		}
		n.attr.Take(sets, &local)
	}
	if n.attr.Mode != local.Mode || n.attr.Flags != local.Flags {
		n.xattrs.clear() // an access list follows the mode, and capabilities go with a change of owner
	}
	n.orphan = a.Nlink == 0 && !n.inTrash()
}

// seen merges attributes of a reply and returns what to answer: the local
// view, when there is one. mu is held.
func (n *node) seen(a *inode.Attr) Node {
	if n.dead && n.opens == 0 && a.Nlink > 0 {
		n.dead = false // it has got a name again
	}
	n.learn(a)
	if n.known && n.can(inode.R) {
		return Node{Attr: n.attr, AttrTTL: n.c.ttl()}
	}
	return Node{Attr: *a}
}

// ttl is how long the kernel may rely on what a right backs now.
func (c *Client) ttl() time.Duration { return max(0, c.ses.Left()/8*7) }

// enter waits until capability r (R or W) is held and returns with mu held and one
// use of it counted. A revocation waits for leave.
func (n *node) enter(ctx context.Context, r inode.Rights) error {
	n.mu.Lock()
	for {
		var err error
		phase := n.phase(r)
		switch {
		case n.dead:
			err = status.Errorf(status.Stale, "inode %d", n.ino)
		case phase == caps.Lent:
			n.caps.Use(r)
			return nil
		case phase == caps.Absent:
			var got bool
			if got, err = n.acquire(ctx, r); got {
				return nil
			}
		default:
			err = n.await(ctx)
		}
		if err != nil {
			n.mu.Unlock()
			return err
		}
	}
}

// phase is how far capability r is for whoever wants to use it. mu is held.
func (n *node) phase(r inode.Rights) caps.Phase {
	if r == inode.W && n.data != nil && (n.data.Sealed() || n.data.Stranded()) {
		return caps.Revoked // until a Commit has given it back, or it is clear what becomes of what was written before it was lost
	}
	return n.caps.Phase(r, n.known && n.c.ses.Alive())
}

// leave ends a use of enter. mu is held.
func (n *node) leave(r inode.Rights) {
	n.caps.Unuse(r)
	n.cond.Broadcast()
}

// acquire asks the master for r. When it is granted, the use is counted before
// a recall that follows at once can take it away again, so that mounts that
// fight for a file all get on. mu is held before and after.
func (n *node) acquire(ctx context.Context, r inode.Rights) (got bool, err error) {
	n.caps.Ask(r)
	req := &wire.Acquire{Ino: n.ino, Rights: r, Attempt: n.attemptFor(r)}
	n.mu.Unlock()
	var reply wire.AttrReply
	err = n.ask(ctx, req, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, r)
		n.learn(&reply.Attr)
		if !n.dead && n.phase(r) == caps.Lent && !k.Abandoned() {
			n.caps.Use(r)
			got = true
		}
	})
	if err == nil && !got {
		n.c.sleep(ctx, 2*time.Millisecond) // it raced with a recall
	}
	n.mu.Lock()
	n.caps.Told(r)
	n.cond.Broadcast()
	if status.CodeOf(err) == status.Stale || status.CodeOf(err) == status.NotFound {
		n.bury()
		n.dispatch()
	}
	return got, err
}

// bury notes that the inode exists no more. mu is held.
func (n *node) bury() {
	n.dead = true
	n.caps.Drop(caps.All)
	n.known = false
	n.xattrs.clear()
	if n.dir != nil {
		n.dir.void(n)
	}
	if n.data != nil {
		n.reportLeft()
		n.data.Discard()
		n.data.bill.forgetPages()
		n.forgetCached()
		n.settle()
	}
	n.cond.Broadcast()
}

// reportLeft fails the writes that a buried file has not delivered, if it may exist outside the root of a credential.
// mu is held.
func (n *node) reportLeft() {
	if n.c.Rule() == nil || n.orphan || n.inTrash() || !n.data.Undelivered() && !n.data.Stranded() {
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
	loss := revoke.Confirm(n.revokeView(), r)
	if loss.Gone == 0 {
		return false
	}
	if loss.Forget {
		n.dropR()
	}
	if loss.Gone&inode.D != 0 && n.dir != nil {
		n.dir.void(n)
	}
	n.dispatch()
	n.cond.Broadcast()
	return loss.Invalidate
}

// dropR forgets all that only R made good. mu is held.
func (n *node) dropR() {
	n.known, n.keep = false, false
	n.target = nil
	n.xattrs.clear()
	if n.dir != nil {
		n.dir.parent = 0
	}
	n.read = 0 // if it was set elsewhere the master sees that it was read before
	if n.data != nil {
		n.data.layout.Clear()
		n.forgetCached()
	}
}
