package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/client/internal/noasync"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Link gives an inode another name.
func (c *Client) Link(ctx context.Context, ino, parent inode.Ino, name string) (Node, error) {
	if ino.ReadOnly() {
		return Node{}, status.ReadOnly
	}
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return Node{}, err
	}
	defer p.unpin()
	admitted, err := c.policy.admit(ctx, func() wire.Message { return &wire.Link{Ino: ino, Parent: parent} })
	if err != nil {
		return Node{}, err
	}
	defer admitted.end()
	if err := p.lockName(ctx, name); err != nil {
		return Node{}, err
	}
	defer p.unlockName(name)
	c.claim(ctx, p, name)
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	n.needsW(ctx)
	n.mu.Unlock()
	if c.space.memoryLevel() == wire.MemoryFull {
		return Node{}, errMasterMemory
	}
	n.linking.Add(1)
	defer n.linking.Add(-1)
	var out Node
	reply := &wire.EntryReply{}
	a := &change{Op: meta.Op{
		Req: &wire.Link{Ino: ino, Parent: parent, Name: name}, Reply: reply, Names: []meta.Name{{Dir: parent, Name: name}},
		Inodes: []inode.Ino{parent, ino}, Made: ino, Free: true, Stamp: true, Publishes: ino,
	}}
	a.install = func(k *session.Call, err error) {
		out = n.take(k, a, outcome{rights: reply.Rights, attr: &reply.Attr}, err)
		out.EntryTTL = p.take(k, a, outcome{reply.DirRights, &reply.Parent, name, ino, reply.Cookie}, err).EntryTTL
	}
	if err := n.tellUnnamed(ctx, p); err != nil {
		return Node{}, err
	}
	if !noasync.Wanted(ctx) && a.publish(n) {
		if out, ok := c.linkEarly(a, p, n, name); ok {
			c.early.persist(ctx, nil)
			return out, nil
		}
	}
	if err := c.syncPublished(ctx, n); err != nil {
		return Node{}, err
	}
	if err := n.firstNameFailure(ctx); err != nil {
		return Node{}, err
	}
	err = c.early.ask(ctx, a)
	n.mu.Lock()
	if errors.Is(err, status.Stale) || errors.Is(err, status.CrossDevice) && n.keptOpen() { // not reached through the trash
		err = status.NotFound
	}
	n.mu.Unlock()
	if err != nil {
		return Node{}, err
	}
	if out.Attr.Nlink == 1 { // its first name
		c.recount(ino)
	}
	return out, nil
}

var errMasterMemory = status.Limitf(status.NoSpace,
	"the masters' memory is full; remove files or snapshots and purge the trash, or see 'varve status'")

// fewLinks reports whether no quota or limit can refuse a link. The master may judge it before it has applied the
// removals that are under way, and after the other links. mu is held.
func fewLinks(n *node) bool {
	return int(n.attr.Nlink)+n.early+int(n.linking.Load()) < inode.LinksPerInode
}

// linkEarly gives an inode another name before the master knows of it. It needs W on the inode, too: with
// the only name that the master knows another mount could remove the inode before the master hears of this one.
func (c *Client) linkEarly(a *change, p, n *node, name string) (out Node, ok bool) {
	if !c.early.mayAdd() || c.early.concerns(p, name) || !c.removals.TryLock() {
		return Node{}, false
	}
	defer c.removals.Unlock()
	n.mu.Lock()
	ok = n.attr.Kind != inode.Dir && n.queueable() && !n.orphan && fewLinks(n)
	if ok {
		n.setting++
		n.begun(1)
	}
	n.mu.Unlock()
	if !ok {
		return Node{}, false
	}
	p.mu.Lock()
	if !p.changeable() || !p.names().Means(name, 0) {
		p.mu.Unlock()
		n.mu.Lock()
		n.setting--
		n.begun(-1)
		n.mu.Unlock()
		return Node{}, false
	}
	now := c.wallTime()
	p.names().Queue(name, n.ino)
	p.dir.lastLink = name
	p.renamed(now, 1, 0)
	p.pin().begun(1)
	out.EntryTTL = p.lend(name, n.ino)
	n.pin()
	c.early.add(a)
	p.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.early > 0 { // else the answer is here already
		n.attr.Ctime = now
		n.attr.Nlink++
	}
	out.Attr, out.AttrTTL = n.attr, c.ttl()
	return out, true
}
