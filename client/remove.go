package client

import (
	"context"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Remove is unlink(2), or rmdir(2) with dir.
func (c *Client) Remove(ctx context.Context, parent inode.Ino, name string, dir bool) error {
	return c.RemoveBy(ctx, parent, name, dir, nil)
}

// RemoveBy is Remove that reports to the trash which process removes; nil: it is not known.
func (c *Client) RemoveBy(ctx context.Context, parent inode.Ino, name string, dir bool, by *wire.Remover) error {
	defer c.spaceFreed()
	p, err := c.beginChange(ctx, parent, name)
	if err != nil {
		return err
	}
	defer p.unpin()
	admitted, err := c.policy.admit(ctx, func() wire.Message { return &wire.Remove{Parent: parent, Name: name, Dir: dir} })
	if err != nil {
		return err
	}
	defer admitted.end()
	if err := p.lockName(ctx, name); err != nil {
		return err
	}
	defer p.unlockName(name)
	c.removals.RLock()
	defer c.removals.RUnlock()
	c.claim(ctx, p, name)
	if !dir {
		c.claimLinked(ctx, p, name)
	}
	req := &wire.Remove{Parent: parent, Name: name, Dir: dir, Early: wire.Early{Want: c.early.wanted()}, By: own(by)}
	reply := &wire.RemoveReply{}
	a := &change{Op: meta.Op{Req: req, Reply: reply, Names: []meta.Name{{Dir: parent, Name: name}}, Inodes: []inode.Ino{parent}, Slow: true}}
	v := a.victimOf(p, name)
	if v.n != nil {
		req.Ino, req.Open = v.n.ino, v.open
	}
	if dir {
		a.Quiet = req.Ino
	}
	a.install = func(k *session.Call, err error) {
		v.gone(c, a, &reply.Attr, reply.Orphan, err)
		p.take(k, a, outcome{reply.DirRights, &reply.Parent, name, 0, 0}, err)
	}
	if c.removeEarly(a, p, v, req) {
		c.early.persist(ctx, nil)
		return nil
	}
	defer v.parted()
	err = c.early.ask(ctx, a)
	c.tellUnheard(ctx, err, reply.Attr.Ino)
	return err
}

// own copies the caller's description of a process: a change may be sent after the call has returned.
func own(by *wire.Remover) *wire.Remover {
	if by == nil {
		return nil
	}
	copied := *by
	return &copied
}

// removeEarly removes a name before the master knows of it; false: it cannot, and nothing has happened.
func (c *Client) removeEarly(a *change, p *node, v victim, req *wire.Remove) bool {
	if v.n == nil || !c.early.ready() {
		return false
	}
	linked := false
	if !v.claim(req.Dir) {
		if linked = !req.Dir && !c.early.concerns(p, req.Name) && v.claimLinked(); !linked {
			return false
		}
	}
	p.mu.Lock()
	if !p.changeable() || !p.names().Means(req.Name, v.n.ino) {
		p.mu.Unlock()
		v.n.disclaim(linked)
		return false
	}
	if linked {
		a.Free, a.Made = true, v.n.ino
	}
	req.Time = c.wallTime()
	p.names().Queue(req.Name, 0)
	links := 0
	if req.Dir {
		links = -1
	}
	p.renamed(req.Time, -1, links)
	p.pin().begun(1)
	n := v.n.pin() // until here is done; the change has the other pin
	c.early.add(a)
	p.mu.Unlock()
	n.nameless(req.Time)
	n.unpin()
	return true
}

// victim is an inode that is about to lose a name, as far as it is known here.
type victim struct {
	n     *node  // nil: it is not; else pinned until parted
	open  bool   // here, as the master is told
	names uint32 // that it is known to have in this directory
}

// named returns the node that a name is known to have, pinned, or nil; known says whether it is known that there
// is none.
func (p *node) named(name string) (n *node, known bool) {
	p.mu.Lock()
	ino, known := p.names().Lookup(name)
	p.mu.Unlock()
	if !known || ino == 0 {
		return nil, known
	}
	return p.c.table.get(ino), true
}

// victimOf finds what a change is about to take a name from, and has nobody open it meanwhile if it is not open.
func (a *change) victimOf(p *node, name string) (v victim) {
	n, known := p.named(name)
	if n == nil {
		a.Unknown = a.Unknown || !known
		return v
	}
	a.Inodes = append(a.Inodes, n.ino)
	n.mu.Lock()
	a.Discards = n.attr.Trash > 0
	n.mu.Unlock()
	return victim{n: n, open: n.parting(), names: p.namesOf(n.ino, name)}
}

// namesOf counts names that an inode is known to have in the directory: the given one, and the last link made
// there. Programs like git put each new file in its place by a link, and remove its first name.
func (n *node) namesOf(ino inode.Ino, name string) uint32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if linked, _ := n.names().Lookup(n.dir.lastLink); linked == ino && n.dir.lastLink != name {
		return 2
	}
	return 1
}

// claim keeps the inode for a change that is made early; false: it cannot be.
func (v victim) claim(dir bool) bool {
	v.n.mu.Lock()
	defer v.n.mu.Unlock()
	if !v.n.removable(dir) || v.n.namedElsewhere(v.names) {
		return false
	}
	v.n.begun(1)
	return true
}

// claimLinked is claim for a file with names elsewhere, under W on it. A revocation of W waits for the change, as for a
// Link. So it must be Free: the master has nothing to revoke, and no earlier change of the name may be open.
func (v victim) claimLinked() bool {
	v.n.mu.Lock()
	defer v.n.mu.Unlock()
	if !v.n.removable(false) || !v.n.queueable() {
		return false
	}
	if v.n.c.Rule() != nil && (v.open || v.n.data != nil && v.n.data.Undelivered()) {
		return false // the other names may be outside the root: then the master has to get what was written first
	}
	v.n.setting++
	v.n.begun(1)
	return true
}

// disclaim ends a claim on an inode for a change that is not made early after all. linked: it was claimLinked.
func (n *node) disclaim(linked bool) {
	n.mu.Lock()
	if linked {
		n.setting--
	}
	n.begun(-1)
	n.mu.Unlock()
}

// removable says whether a name of the inode can be removed early. mu is held.
func (n *node) removable(dir bool) bool {
	if !n.known || !n.can(inode.R) || n.dead || n.orphan || n.guarded() || (n.attr.Kind == inode.Dir) != dir {
		return false
	}
	if n.attr.Flags&inode.SnapRoot != 0 {
		return false
	}
	return !dir || n.can(inode.W) && n.attr.Size == 0 && n.opens == 0 && !n.names().Locked()
}

// namedElsewhere says whether the inode has more names than so many in one directory. Other mounts can then see it
// without asking for that directory, and so without waiting for what was done there early. mu is held.
func (n *node) namedElsewhere(here uint32) bool {
	return n.attr.Kind != inode.Dir && n.attr.Nlink > here
}

// nameless notes that the inode has lost a name by an early change.
func (n *node) nameless(now int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.early == 0 || n.dead {
		return // the answer is here already
	}
	n.attr.Ctime = now
	if n.attr.Nlink > 0 {
		n.attr.Nlink--
	}
	if n.attr.Kind == inode.Dir {
		n.attr.Nlink = 0
	}
	n.orphan = n.orphan || n.attr.Nlink == 0
	if n.orphan && n.told && n.leaving == 0 {
		n.keepForKernel()
	}
}

// gone takes over what the master says of the inode, on the read goroutine.
func (v victim) gone(c *Client, a *change, attr *inode.Attr, orphan bool, err error) {
	early := v.n != nil && !a.Waits
	if early {
		v.n.mu.Lock()
		if a.Free {
			v.n.setting--
		}
		v.n.begun(-1)
		if err != nil {
			v.n.known, v.n.orphan, v.n.held = false, false, false
		}
		v.n.mu.Unlock()
	}
	if err == nil && attr.Ino != 0 {
		c.installGone(attr, orphan)
	}
	if early {
		v.parted()
	}
}

// parting tells whether the inode is open here; if not, nobody opens it until parted.
func (n *node) parting() (open bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.opens > 0 || n.lingers() || n.outlives() {
		n.told = true
		return true
	}
	n.leaving++
	return false
}

func (v victim) parted() {
	n := v.n
	if n == nil {
		return
	}
	n.mu.Lock()
	if !v.open {
		n.leaving--
		n.cond.Broadcast()
	}
	n.mu.Unlock()
	n.unpin()
}

// installGone takes over what became of an inode that lost a name, on the read goroutine.
func (c *Client) installGone(a *inode.Attr, orphan bool) {
	n := c.table.get(a.Ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.learn(a)
	if a.Nlink > 0 && a.Kind != inode.Dir {
		return
	}
	if a.Flags&inode.Trashed != 0 {
		n.orphan, n.held, n.limbo = false, false, false
		n.attr.Flags |= inode.Trashed
		n.binned(orphan)
		return
	}
	n.orphan = true
	n.told = n.told || orphan || n.opens > 0
	if orphan {
		n.keepForKernel()
	}
	if n.opens > 0 {
		return
	}
	n.toLimbo()
	if n.told {
		c.releaseLater(n)
	}
}
