package client

import (
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// outcome is what the master says of one inode after a change that speaks of it.
type outcome struct {
	rights inode.Rights
	attr   *inode.Attr
	name   string    // in this directory, that was changed
	ino    inode.Ino // what it means since, 0: nothing
	cookie uint64
}

// take takes over the answer to a change, on the read goroutine. If the change was made early it is over for n, which
// was pinned for it.
func (n *node) take(k *session.Call, a *change, r outcome, err error) (out Node) {
	kind := meta.Kinds[a.Req.Kind()]
	if a.Waits { // its caller may have given up, and the inode have another node by now
		n = n.c.table.get(n.ino)
		defer n.unpin()
	}
	n.mu.Lock()
	if !a.Waits {
		if kind.Attrs || n.attr.Kind != inode.Dir { // a Link speaks of a directory, too
			n.setting--
		}
		n.untimed = n.untimed || kind.Untimed && err == nil
		if a.WasDeferred() && err == nil && r.name != "" && r.attr.Mtime != n.attr.Mtime {
			n.untimed = true // it may have taken back the time of a later change
		}
		n.begun(-1)
	}
	if err == nil {
		asked := inode.W
		if r.attr.Kind == inode.File {
			asked = 0
		}
		n.grant(k, r.rights, asked)
		out = n.seen(r.attr)
	}
	if r.name != "" {
		out.EntryTTL = n.takeName(k, a, r, err)
	}
	n.mu.Unlock()
	if a.Waits {
		return out
	}
	if err != nil && !(kind.Attrs && errors.Is(err, status.NotFound)) { // else it was removed meanwhile
		n.spoilt(a.Req, err)
	}
	n.unpin()
	return out
}

// takeName is take for the name. It returns for how long the kernel may keep the answer to a caller that waits. mu is held.
func (n *node) takeName(k *session.Call, a *change, r outcome, err error) time.Duration {
	if err != nil {
		if !a.Waits {
			n.dropNames()
			n.names().Refused(r.name)
		}
		return 0
	}
	e := dircache.Entry{Name: r.name, Ino: r.ino, Cookie: r.cookie}
	if n.names().Install(k.Num(), dircache.Changed(e, r.attr, r.rights, !a.Waits)) && a.Waits {
		return n.lend(r.name, r.ino)
	}
	return 0
}

// changeFailed takes an error for a change whose caller waits, on the read goroutine.
func (c *Client) changeFailed(k *session.Call, names []meta.Name) {
	for _, at := range names {
		c.withNode(at.Dir, func(n *node) {
			if t := c.notifier(); n.dir != nil && n.dir.names.Failed(k.Num(), at.Name) && t != nil {
				c.spawn(func() { t.Entry(at.Dir, at.Name) })
			}
		})
	}
}

// begun adds to or takes from the count of early changes that speak of n. mu is held.
func (n *node) begun(d int) {
	n.early += d
	if d < 0 {
		n.timed()
		n.cond.Broadcast()
	}
}

// settle waits until the master knows all early changes that speak of n.
func (c *Client) settle(ctx context.Context, n *node) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.awaitLogged(ctx)
}

// awaitLogged waits until the master knows all early changes that speak of n. mu
// is held before and after.
func (n *node) awaitLogged(ctx context.Context) error { return n.proto.AwaitLogged(ctx) }

// ask is session.do about an inode that the master must know already.
func (n *node) ask(ctx context.Context, req, reply wire.Message, install func(*session.Call, error)) error {
	n.mu.Lock()
	err := n.proto.AwaitMade(ctx)
	n.mu.Unlock()
	if err != nil {
		return err
	}
	return n.c.ses.Do(ctx, req, reply, install)
}

// changeable says whether names in the directory may be changed early. mu is held.
func (n *node) changeable() bool {
	return n.can(inode.W) && n.can(inode.D) && n.known && !n.orphan && !n.dead && !n.guarded() &&
		!n.c.table.crowded() // each change leaves a name
}

// renamed notes in a directory's attributes that its names have changed. mu is held.
func (n *node) renamed(now int64, entries, links int) {
	n.attr.Mtime, n.attr.Ctime = now, now
	n.attr.Size += uint64(entries)
	n.attr.Nlink += uint32(links)
	n.used = n.c.now()
}

// spoilt reports an early change that the master refused: something that both
// should have known alike they do not. What is known here of the inode is
// dropped, and its fsync tells. n.mu is not held.
func (n *node) spoilt(what wire.Message, err error) {
	n.c.log.Error("a change that was answered before the master knew of it is lost",
		"inode", uint64(n.ino), "change", what, "err", err)
	if m, ok := what.(*wire.Make); ok && m.Ino != 0 && status.CodeOf(err) == status.Stale {
		n.c.early.disown()
	}
	n.c.met.spoilt.Inc()
	n.mu.Lock()
	n.known = false
	n.xattrs.clear()
	if d := n.data; d != nil {
		d.Fail(err)
	} else {
		n.keepFailure(err, lossFailsSync)
		n.caps.Drop(caps.All)
	}
	n.dropNames()
	n.cond.Broadcast()
	n.mu.Unlock()
	n.pin()
	if !n.c.spawn(func() { n.c.forgetInKernel(n); n.unpin() }) {
		n.unpin()
	}
}
