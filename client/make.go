package client

import (
	"context"
	"syscall"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/nameproto"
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
	c.prefetch.writeDir(p.ino)
	k := &maker{dir: p, req: m, flags: flags}
	out, err := c.proto.Make(ctx, &p.proto, &k.req, k)
	if err != nil {
		return Node{}, nil, err
	}
	return Node(out), k.file, nil
}

// maker is the client's part in the creation of one inode. The methods are described at nameproto.Maker.
type maker struct {
	dir     *node
	req     wire.Make
	flags   uint32   // of open(2)
	account *account // has one inode more until the master knows of it; nil: none
	acl     []byte   // the default one of dir
	file    *File
}

func (k *maker) Charge(ctx context.Context) (ok bool) {
	p := k.dir
	p.mu.Lock()
	_, known := p.xattr(inode.XattrDefault)
	ask := !known && (p.proto.Changeable() || k.req.Name == "" && p.can(inode.R))
	limited := p.attr.Flags&inode.HasQuota != 0
	p.mu.Unlock()
	if limited && k.req.Name == "" {
		return false
	}
	if ask {
		_, _ = p.c.GetXattr(ctx, p.ino, inode.XattrDefault) // without it the master makes the name
	}
	account, ok := p.c.chargeName(ctx, p, &k.req)
	if ok {
		k.account = account
	}
	return ok
}

func (k *maker) Settle() {
	if k.account != nil {
		k.dir.c.accounts.settle(k.account, &oneInode)
		k.account = nil
	}
}

// DefaultACL withholds a list that is so long that it may count as several inodes.
func (k *maker) DefaultACL() (acl []byte, known bool) {
	k.acl, known = k.dir.xattr(inode.XattrDefault)
	return k.acl, known && inode.XattrSize(len(inode.XattrDefault), len(k.acl)) <= asyncXattrBytes
}

func (k *maker) Queued(made *nameproto.Inode, access inode.ACL) {
	n, p := nodeOf(&made.Inode), k.dir
	if n.learned = n.c.now(); access != nil {
		n.xattrs.set(&n.attr, inode.XattrAccess, access.Encode())
	}
	switch {
	case k.req.What == inode.Dir:
		n.dir.parent, n.dir.quota, n.dir.placed = p.ino, p.dir.quota, p.dir.placed
		if len(k.acl) > 0 {
			n.xattrs.set(&n.attr, inode.XattrDefault, k.acl)
		}
	case k.req.What == inode.Symlink:
		n.target = []byte(k.req.Target)
	case k.req.Open:
		n.file().bill.account = k.account
		k.file = n.pin().openAs(k.flags, false)
	}
}

func (k *maker) Answered(made *nameproto.Inode, r *wire.EntryReply) {
	switch n := nodeOf(&made.Inode); {
	case k.req.What == inode.Symlink && n.can(inode.R):
		n.target = r.Target
	case k.req.Open:
		k.file = n.pin().openAs(k.flags, false)
	}
}

func (k *maker) Abandoned() {
	if k.file != nil {
		_ = k.file.Close()
	}
}
