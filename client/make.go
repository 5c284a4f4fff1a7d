package client

import (
	"context"
	"syscall"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Make creates an inode that is not to be opened.
func (c *Client) Make(ctx context.Context, m wire.Make) (Node, error) {
	m.Open, m.Lease = false, false
	p, err := c.beginChange(ctx, m.Parent, m.Name)
	if err != nil {
		return Node{}, err
	}
	defer p.unpin()
	if m.Name == "" {
		return Node{}, status.NotFound
	}
	out, _, err := c.make(ctx, p, m, 0)
	return out, err
}

// sparesMost is how many new files wait with their first chunk while nothing is written.
const sparesMost = 4096

// wantsChunk says whether the next file is to get its first chunk with it. Who makes very many without a write is
// likely to leave them empty, and each chunk would have to be placed, logged and freed for nothing.
func (c *Client) wantsChunk() bool {
	if c.unwritten.Add(1) <= c.spares {
		return true
	}
	c.taskMu.Lock()
	defer c.taskMu.Unlock()
	return int64(len(c.tasks)) < c.spares
}

// Create makes a file and opens it, or opens the one that has the name unless
// O_EXCL is among the flags of open(2). An empty name makes a file without one
// (O_TMPFILE).
func (c *Client) Create(ctx context.Context, m wire.Make, flags uint32) (Node, *File, error) {
	p, err := c.beginChange(ctx, m.Parent, m.Name)
	if err != nil {
		return Node{}, nil, err
	}
	defer p.unpin()
	m.What, m.Open = inode.File, true
	m.Lease = flags&syscall.O_ACCMODE != syscall.O_RDONLY && c.wantsChunk()
	for wait := time.Millisecond; ; wait = min(2*wait, backoffMax) {
		p.mu.Lock()
		ino, known := p.names().Lookup(m.Name)
		p.mu.Unlock()
		if m.Name != "" && known && ino != 0 {
			err = status.Exists
		} else if out, f, e := c.make(ctx, p, m, flags); e == nil {
			f.made = true
			c.newFiles.made(c.now())
			return out, f, nil
		} else {
			err = e
		}
		if status.CodeOf(err) != status.Exists || flags&syscall.O_EXCL != 0 {
			return Node{}, nil, err
		}
		out, f, err := c.openNamed(ctx, p, m.Name, flags)
		if !gone(err) {
			return out, f, err
		}
		// Removed in between.
		if !c.sleep(ctx, wait) {
			return Node{}, nil, caller.Error(ctx)
		}
	}
}

// openNamed opens what has a name.
func (c *Client) openNamed(ctx context.Context, p *node, name string, flags uint32) (Node, *File, error) {
	out, ok, err := c.cached(ctx, p, name)
	if !ok {
		out, err = c.lookup(ctx, p.ino, name)
	}
	if err != nil {
		return Node{}, nil, err
	}
	switch out.Attr.Kind {
	case inode.Dir:
		return out, nil, status.IsDir
	case inode.File:
	default:
		return out, nil, status.Exists
	}
	f, err := c.OpenFile(ctx, out.Attr.Ino, flags)
	if err == nil && flags&syscall.O_TRUNC != 0 {
		ttl := out.EntryTTL
		if out, err = c.GetAttr(ctx, out.Attr.Ino); err != nil {
			_ = f.Close()
			return Node{}, nil, err
		}
		out.EntryTTL = ttl
	}
	return out, f, err
}

// make makes an inode, and opens it when m.Open is set.
func (c *Client) make(ctx context.Context, p *node, m wire.Make, flags uint32) (Node, *File, error) {
	admitted, err := c.policy.admitMake(ctx, &m)
	if err != nil {
		return Node{}, nil, err
	}
	defer admitted.end()
	if err := p.lockName(ctx, m.Name); err != nil {
		return Node{}, nil, err
	}
	defer p.unlockName(m.Name)
	c.claim(ctx, p, m.Name)
	c.learnACL(ctx, p)
	m.Want = c.early.wanted()
	a := &change{Op: meta.Op{Req: &m, Reply: &wire.EntryReply{}}}
	if m.Name != "" {
		a.Names = []meta.Name{{Dir: p.ino, Name: m.Name}}
	}
	if account, ok := c.payForName(ctx, p, &m); ok {
		a.account = account
		if out, f, ok := c.makeEarly(a, p, &m, flags); ok {
			c.early.persist(ctx, nil)
			return out, f, nil
		}
		a.settle(c)
	}
	var out Node
	var f *File
	a.Inodes = []inode.Ino{p.ino}
	a.install = func(k *session.Call, err error) {
		if err == nil {
			out, f = c.made(k, a, p, c.table.get(a.Reply.(*wire.EntryReply).Attr.Ino), flags, nil)
		}
	}
	if err := c.early.ask(ctx, a); err != nil {
		return Node{}, nil, err
	}
	return out, f, nil
}

// makeEarly makes an inode before the master knows of it; ok false: it cannot, and nothing has happened.
func (c *Client) makeEarly(a *change, p *node, m *wire.Make, flags uint32) (out Node, f *File, ok bool) {
	if m.Name == "" || !c.early.mayAdd() {
		return Node{}, nil, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	ino, known := p.names().Lookup(m.Name)
	acl, inherits := p.xattr(inode.XattrDefault)
	if !p.changeable() || !known || ino != 0 || !inherits || p.attr.Nlink >= inode.LinkMax {
		return Node{}, nil, false
	}
	if inode.XattrSize(len(inode.XattrDefault), len(acl)) > asyncXattrBytes { // it may count as several inodes
		return Node{}, nil, false
	}
	if m.Ino, ok = c.early.number(); !ok {
		return Node{}, nil, false
	}
	m.Time, m.Goal = c.wallTime(), p.attr.Goal
	n := c.table.get(m.Ino) // for the change
	n.mu.Lock()
	n.unborn(p, m, acl)
	if m.Open {
		n.file()
		f = n.pin().open(flags)
		n.data.bill.account = a.account
	}
	out = Node{Attr: n.attr, AttrTTL: c.ttl()}
	n.mu.Unlock()
	p.names().Queue(m.Name, m.Ino)
	links := 0
	if m.What == inode.Dir {
		links = 1
	}
	p.renamed(m.Time, 1, links)
	out.EntryTTL = p.lend(m.Name, m.Ino)
	a.Made, a.Inodes = m.Ino, []inode.Ino{p.ino, m.Ino}
	a.install = func(k *session.Call, err error) { c.made(k, a, p, n, flags, err) }
	p.pin().begun(1)
	c.early.add(a)
	return out, f, true
}

// unborn fills in what the master will find when it makes the inode in a directory with this default
// access list. mu is held, and nobody knows the node yet.
func (n *node) unborn(p *node, m *wire.Make, list []byte) {
	n.attr = inode.Attr{Ino: m.Ino, Kind: m.What, Mode: m.Mode, Uid: m.Uid, Gid: m.Gid}
	acl, _ := inode.ParseACL(list)
	access := n.attr.Make(&p.attr, acl, m.Umask, m.Time)
	n.attr.Flags |= p.attr.Flags & inode.HasQuota
	n.known, n.learned, n.making, n.early = true, n.c.now(), true, 1
	n.caps.Own(inode.R)
	if access != nil {
		n.xattrs.set(&n.attr, inode.XattrAccess, access.Encode())
	}
	switch m.What {
	case inode.File:
		if m.Open {
			n.caps.Own(inode.W)
		}
	case inode.Dir:
		n.caps.Own(inode.W | inode.D)
		n.names().Install(n.c.ses.Mark(), dircache.Empty(&n.attr, inode.D))
		n.dir.parent = p.ino
		n.dir.quota, n.dir.placed = p.dir.quota, p.dir.placed
		if len(list) > 0 {
			n.xattrs.set(&n.attr, inode.XattrDefault, list)
		}
		n.c.early.watch(n)
	case inode.Symlink:
		n.attr.Size, n.target = uint64(len(m.Target)), []byte(m.Target)
	case inode.CharDev, inode.BlockDev:
		n.attr.Rdev = m.Rdev
	}
	if !m.Open && n.c.ses.Features().Has(wire.CreateCaps) {
		n.caps.Own(inode.W)
		n.giveBackLater()
	}
}

// made takes the answer to a Make, on the read goroutine. n is pinned for it.
func (c *Client) made(k *session.Call, a *change, p, n *node, flags uint32, err error) (out Node, f *File) {
	defer n.unpin()
	m, r := a.Req.(*wire.Make), a.Reply.(*wire.EntryReply)
	a.settle(c)
	n.mu.Lock()
	if !a.Waits {
		n.making = false
		n.begun(-1)
	}
	if err != nil {
		n.bury()
	} else {
		lost := n.caps.Held() &^ r.Rights // after a lost connection somebody else may have been first
		asked := inode.Rights(0)
		if m.Open || m.Want {
			asked = inode.W
		}
		n.grant(k, r.Rights, asked)
		out = n.seen(&r.Attr)
		if m.Want && !m.Open && m.What != inode.Dir && n.holdsW() {
			n.giveBackLater()
		}
		if m.Open && lost == 0 {
			n.lease(r)
		}
		if a.Waits {
			f = n.firstSeen(k, m, r, flags)
		}
		if lost != 0 {
			n.mu.Unlock()
			n.confirm(r.Rights)
			n.mu.Lock()
		}
		if n.shut > 0 {
			n.sendSoon()
		}
	}
	n.cond.Broadcast()
	n.mu.Unlock()
	out.EntryTTL = p.take(k, a, outcome{r.DirRights, &r.Parent, m.Name, r.Attr.Ino, r.Cookie}, err).EntryTTL
	if f != nil && k.Abandoned() {
		_ = f.Close()
	}
	return out, f
}

// firstSeen notes what is known of an inode that the master has just made, and opens it when it was made for
// that. mu is held.
func (n *node) firstSeen(k *session.Call, m *wire.Make, r *wire.EntryReply, flags uint32) *File {
	if m.What == inode.Symlink && n.can(inode.R) {
		n.target = r.Target
	}
	if m.What == inode.Dir && r.Attr.Size == 0 {
		n.names().Install(k.Num(), dircache.Empty(&r.Attr, r.Rights))
	}
	if !m.Open {
		return nil
	}
	if m.Name == "" {
		n.told, n.orphan = true, true
	}
	return n.pin().open(flags)
}

// giveBackLater has W given back when the attributes of a new inode are not changed any more. mu is held.
func (n *node) giveBackLater() {
	if n.attr.Kind == inode.File {
		n.file().Changed(n.c.now(), false)
		n.data.Closed(n.c.now())
	} else {
		n.c.early.watch(n)
	}
}

// lease takes over the first chunk of a new file. mu is held.
func (n *node) lease(r *wire.EntryReply) {
	if !n.holdsW() {
		return
	}
	d := n.file()
	d.Base(r.Attr.Size, r.Attr.Mtime)
	if r.Lease && len(r.Chunks) == 1 && len(r.Chunks[0].Replicas) > 0 {
		d.Use(n.c.now(), r.Chunks[0].Index).Lease(r.Chunks[0])
	}
	if d.Pending() {
		n.c.queue(n)
	} else {
		n.c.early.watch(n)
	}
}
