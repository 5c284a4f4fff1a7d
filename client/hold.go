package client

import (
	"context"
	"math"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// LookupAndHold is Lookup in a directory outside the trash. Until release is called the inode counts as open: it can
// be opened and changed though it loses its last name. A successor does not inherit that.
func LookupAndHold(ctx context.Context, c *Client, parent inode.Ino, name string) (Node, func(), error) {
	for wait, missed := time.Duration(0), inode.Ino(0); ; {
		out, err := c.Lookup(ctx, parent, name)
		if err != nil {
			return out, nil, err
		}
		ino := out.Attr.Ino
		if ino.ReadOnly() {
			return out, func() {}, nil
		}
		release, err := c.hold(ctx, ino)
		if !gone(err) {
			return out, release, err
		}
		if ino == missed { // the removal has reached the inode here, and not yet its directory
			if wait += time.Millisecond; wait > holdPatience {
				return out, func() {}, nil
			}
			if !c.sleep(ctx, wait) {
				return Node{}, nil, caller.Error(ctx)
			}
		}
		missed = ino
	}
}

// holdPatience is the longest pause of LookupAndHold for a name that still leads to a removed inode.
const holdPatience = 50 * time.Millisecond

// hold counts an inode as open; status.Stale: it has no name outside the trash.
func (c *Client) hold(ctx context.Context, ino inode.Ino) (release func(), err error) {
	n := c.table.get(ino)
	if err := n.enterToOpen(ctx); err != nil {
		n.unpin()
		return nil, err
	}
	defer n.mu.Unlock()
	if n.orphan || n.inTrash() {
		n.unpin()
		return nil, status.Errorf(status.Stale, "inode %d", ino)
	}
	return n.countOpen(), nil
}

// countOpen counts n as open until release, which takes over one pin. mu is held.
func (n *node) countOpen() (release func()) {
	n.opens++
	n.limbo = false
	return func() {
		n.mu.Lock()
		n.dropOpen()
		n.mu.Unlock()
		n.unpin()
	}
}

// HoldRemoved counts an inode as open until release, as if it had been since before it lost its last name. So a file in
// the trash can be changed, and an orphan of another mount opened. It is for a caller that has found the inode by that
// name. status.Stale: the master has freed it.
func HoldRemoved(ctx context.Context, c *Client, ino inode.Ino) (release func(), err error) {
	n := c.table.get(ino)
	defer n.unpin()
	if err := n.enterSettled(ctx); err != nil {
		return nil, err
	}
	defer n.mu.Unlock()
	if n.inTrash() && n.attr.Kind == inode.Dir { // it was made there
		return nil, status.ReadOnly
	}
	if n.unheld() {
		if err := n.askHold(ctx); err != nil {
			return nil, err
		}
	}
	return n.pin().countOpen(), nil
}

// askHold has the master hold the inode for this client. mu is held, and released meanwhile.
func (n *node) askHold(ctx context.Context) error {
	n.leaving++ // so that no Release overtakes it
	n.mu.Unlock()
	var reply wire.AttrReply
	err := n.c.ses.Do(ctx, &wire.Hold{Ino: n.ino}, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.c.installAttr(k, n.ino, &reply)
		n.c.withNode(n.ino, func(n *node) {
			n.held, n.told, n.linger = reply.Attr.Nlink == 0, true, n.c.now()+lingerTime
			n.c.releaseLater(n)
		})
	})
	n.mu.Lock()
	n.leaving--
	n.cond.Broadcast()
	return err
}

// keptOpen says whether the inode counts as open here since before it lost its last name, if it has. mu is held.
func (n *node) keptOpen() bool {
	return n.held || n.opens > 0 && (n.files.first == nil || !n.files.first.late)
}

// unheld says whether the inode has lost its last name and is not kept open. Then the master forgets its W. mu is held.
func (n *node) unheld() bool { return (n.orphan || n.inTrash()) && !n.keptOpen() }

// kernel is a Notifier whose programs can refer to an inode without opening it.
type kernel interface {
	// Uses reports whether they do. Unless it is sure, the inode may only be cached.
	Uses(ino inode.Ino) (uses, sure bool)
}

// kernel returns the Notifier if it is one, or nil.
func (c *Client) kernel() kernel {
	k, _ := c.notifier().(kernel)
	return k
}

// lingerTime is for how many ns a file that was removed here stays held, if the kernel may merely have it cached under
// a name that another mount has taken from it. A directory has only one name.
const lingerTime = 60e9

// lingers says whether the master is to hold an inode that loses a name here, although it is not open. The kernel can
// tell only afterwards whether it is in use. mu is held.
func (n *node) lingers() bool {
	if n.c.kernel() == nil || n.inTrash() {
		return false
	}
	last, trashed := !n.known || n.attr.Nlink <= 1, n.attr.Trash > 0 && n.c.bins.Load()
	return n.attr.Kind == inode.Dir || last && !trashed
}

// keepForKernel follows a removal here that has left an orphan, which the master holds for this client. mu is held.
func (n *node) keepForKernel() {
	if n.c.kernel() == nil {
		return
	}
	if n.held, n.linger = true, n.c.now()+lingerTime; n.attr.Kind == inode.Dir {
		n.linger = math.MaxInt64
	}
}

// usedByKernel says whether an orphan has to stay held. Then what was written to it is sent. mu is held, and released
// meanwhile.
func (n *node) usedByKernel() bool {
	k := n.c.kernel()
	if k == nil || !n.held || n.opens > 0 || n.dead || n.inTrash() {
		return false
	}
	n.mu.Unlock()
	uses, sure := k.Uses(n.ino)
	n.mu.Lock()
	if uses = uses && (sure || n.c.now() < n.linger); uses {
		n.limbo = false
	}
	return uses
}
