package client

import (
	"context"

	"github.com/varvefs/varve/client/internal/noasync"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// renaming is a Rename from directory p to q.
type renaming struct {
	change
	c     *Client
	p, q  *node
	m     *node  // that is moved; nil: it is not known here
	v     victim // that has the new name
	req   *wire.Rename
	reply *wire.RenameReply

	synced bool // the writes that the new name shows are durable
}

// Rename moves a name; flags are those of renameat2(2).
func (c *Client) Rename(ctx context.Context, parent inode.Ino, name string, newParent inode.Ino, newName string, flags uint32) error {
	return c.RenameBy(ctx, parent, name, newParent, newName, flags, nil)
}

// RenameBy is Rename that reports to the trash which process renames; nil: it is not known.
func (c *Client) RenameBy(ctx context.Context, parent inode.Ino, name string, newParent inode.Ino, newName string, flags uint32,
	by *wire.Remover,
) error {
	defer c.spaceFreed() // that of what was there
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return err
	}
	defer p.unpin()
	q, err := c.beginChange(ctx, newParent, newName)
	if err != nil {
		return err
	}
	defer q.unpin()
	by = c.renamer(by, flags)
	admitted, err := c.policy.admit(ctx, func() wire.Message {
		return &wire.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags, By: own(by)}
	})
	if err != nil {
		return err
	}
	defer admitted.end()
	unlock, err := lockNames(ctx, p, name, q, newName)
	if err != nil {
		return err
	}
	defer unlock()
	c.removals.RLock()
	defer c.removals.RUnlock()
	c.claim(ctx, p, name)
	c.claim(ctx, q, newName)
	r := &renaming{
		c: c, p: p, q: q, reply: &wire.RenameReply{},
		req: &wire.Rename{Parent: parent, Name: name, NewParent: newParent, NewName: newName, Flags: flags, Early: wire.Early{Want: c.early.wanted()}},
	}
	r.install = r.take
	r.Op = meta.Op{
		Req: r.req, Reply: r.reply, Slow: true,
		Names: []meta.Name{{Dir: parent, Name: name}, {Dir: newParent, Name: newName}}, Inodes: []inode.Ino{parent, newParent},
	}
	r.req.By = own(by)
	if err := r.syncReplacement(ctx); err != nil {
		return err
	}
	var known bool
	if r.m, known = p.named(name); r.m != nil {
		r.Inodes, r.Publishes = append(r.Inodes, r.m.ino), r.m.ino
		r.m.mu.Lock()
		r.MovesDir = !r.m.known || r.m.attr.Kind == inode.Dir || flags&wire.RenameExchange != 0
		r.m.mu.Unlock()
	}
	r.Unknown = !known || c.isTrash(newParent, newName)
	if r.v = r.victimOf(q, newName); r.v.n != nil {
		r.req.Ino, r.req.Open = r.v.n.ino, r.v.open
	}
	alike := c.countAlike(ctx, p, q)
	if alike && !noasync.Wanted(ctx) && r.makeEarly() {
		c.early.persist(ctx, nil)
		return nil
	}
	return r.ask(ctx, alike)
}

// ask has the master move the name. alike: the inode stays under the same quotas.
func (r *renaming) ask(ctx context.Context, alike bool) error {
	c := r.c
	defer r.v.parted()
	if r.m != nil {
		defer r.m.unpin()
	}
	if !alike && r.m != nil {
		if err := r.m.tellSize(ctx); err != nil {
			return err
		}
	}
	if !r.synced {
		if err := c.syncName(ctx, r.p, r.req.Name, false); err != nil {
			return err
		}
	}
	err := c.early.ask(ctx, &r.change)
	c.tellUnheard(ctx, err, r.reply.Moved.Ino, r.reply.Gone.Ino)
	return err
}

// makeEarly moves the name before the master knows of it; false: it cannot, and nothing has happened.
func (r *renaming) makeEarly() bool {
	if r.m == nil || r.Unknown || r.v.n == r.m || r.req.Flags&^wire.RenameNoReplace != 0 || r.v.n != nil && r.req.Flags != 0 ||
		r.p == r.q && r.req.Name == r.req.NewName || !r.c.early.ready() || !r.claim() {
		return false
	}
	if !r.synced && !r.publish(r.m) || !r.carryOut() {
		r.m.disclaim(false)
		if r.v.n != nil {
			r.v.n.disclaim(false)
		}
		return false
	}
	return true
}

// claim keeps the inodes for the change.
func (r *renaming) claim() bool {
	r.m.mu.Lock()
	isDir := r.m.attr.Kind == inode.Dir
	ok := r.m.known && r.m.can(inode.R) && !r.m.dead && !r.m.guarded() && !r.m.namedElsewhere(1) && (!isDir || r.p == r.q && r.v.n == nil && r.m.can(inode.W))
	if ok {
		r.m.begun(1)
	}
	r.m.mu.Unlock()
	if !ok || r.v.n == nil || r.v.claim(false) {
		return ok
	}
	r.m.disclaim(false)
	return false
}

// use counts a use of W on a directory, so that a recall waits.
func (r *renaming) use(n *node, name string, want inode.Ino) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.changeable() || !n.names().Means(name, want) {
		return false
	}
	n.caps.Use(inode.W)
	return true
}

func (r *renaming) unuse(n *node) {
	n.mu.Lock()
	n.leave(inode.W)
	n.mu.Unlock()
}

// carryOut makes the change here: the new name first, so that the inode always has one.
func (r *renaming) carryOut() bool {
	p, q, m, v, req := r.p, r.q, r.m, r.v.n, r.req
	if !r.use(p, req.Name, m.ino) {
		return false
	}
	defer r.unuse(p)
	if !r.use(q, req.NewName, req.Ino) {
		return false
	}
	defer r.unuse(q)
	req.Time = p.c.wallTime()
	if v != nil {
		v.pin()
		defer v.unpin()
	}
	m.pin()
	defer m.unpin()
	entries := 1
	if v != nil {
		entries = 0
	}
	q.mu.Lock()
	q.names().Queue(req.NewName, m.ino)
	q.renamed(req.Time, entries, 0)
	q.pin().begun(1)
	q.mu.Unlock()
	p.mu.Lock()
	p.names().Queue(req.Name, 0)
	p.renamed(req.Time, -1, 0)
	p.pin().begun(1)
	r.c.early.add(&r.change)
	p.mu.Unlock()
	m.mu.Lock()
	if m.early > 0 {
		m.attr.Ctime = req.Time
	}
	m.mu.Unlock()
	if v != nil {
		v.nameless(req.Time)
	}
	return true
}

// take takes the master's answer, on the read goroutine.
func (r *renaming) take(k *session.Call, err error) {
	c, req, reply := r.c, r.req, r.reply
	if !r.Waits {
		r.m.mu.Lock()
		if r.WasDeferred() && err == nil && reply.Moved.Ctime < r.m.attr.Ctime && r.m.queueable() {
			r.m.untimed = true // it has taken back the time of a later change
		}
		r.m.begun(-1)
		r.m.known = r.m.known && err == nil
		r.m.mu.Unlock()
		defer r.m.unpin()
	} else if err != nil {
		return
	}
	exchange := req.Flags&wire.RenameExchange != 0
	if !exchange {
		r.v.gone(c, &r.change, &reply.Gone, reply.Orphan, err)
	} else if reply.Replaced {
		c.installAttr(k, reply.Gone.Ino, &wire.AttrReply{Attr: reply.Gone})
	}
	if err == nil {
		c.installAttr(k, reply.Moved.Ino, &wire.AttrReply{Attr: reply.Moved, Rights: reply.Rights})
	}
	if r.Waits && (r.p == r.q && req.Name == req.NewName || reply.Replaced && reply.Gone.Ino == reply.Moved.Ino) {
		return // two names of one inode: rename(2) does nothing
	}
	old := reply.Whiteout
	if exchange {
		old = reply.Gone.Ino
		c.movedTo(old, r.p.ino)
	}
	if err == nil {
		c.movedTo(reply.Moved.Ino, r.q.ino)
		if r.Waits && r.p != r.q {
			c.recount(reply.Moved.Ino)
		}
	}
	r.q.take(k, &r.change, outcome{reply.NewDirRights, &reply.NewParent, req.NewName, reply.Moved.Ino, reply.NewCookie}, err)
	r.p.take(k, &r.change, outcome{reply.DirRights, &reply.Parent, req.Name, old, reply.Cookie}, err)
}
