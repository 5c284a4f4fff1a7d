package client

import (
	"context"
	"math"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Where a quota counts (inode.HasQuota), this mount borrows from the master before it accepts a write or a name that the master
// learns of later (wire.Borrow). Nothing that was accepted is ever refused: a program learns from write(2) that there is no room.

// quotaDir finds the nearest directory with a quota from a directory upwards; 0: there is none. known: W is held, so that it stays
// that one.
func (c *Client) quotaDir(ctx context.Context, p *node) (dir inode.Ino, known bool) {
	p.mu.Lock()
	changeable, limited, placed, dir := p.proto.Changeable(), p.attr.Flags&inode.HasQuota != 0, p.dir.placed, p.dir.quota
	p.mu.Unlock()
	if !changeable || !limited || placed {
		return dir, changeable
	}
	reply := &wire.BorrowReply{}
	err := p.ask(ctx, &wire.Borrow{Look: true, Ino: p.ino, Uid: noOwner, Gid: noOwner}, reply, func(k *session.Call, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil && p.fresh(k) && p.proto.Changeable() {
			p.dir.quota, p.dir.placed, known = reply.Dir, true, true
		}
	})
	return reply.Dir, err == nil && known
}

// findAccount asks the master in which account it counts what an owner adds to n, or below it.
func (n *node) findAccount(ctx context.Context, uid, gid uint32) (*account, error) {
	var reply wire.BorrowReply
	err := n.ask(ctx, &wire.Borrow{Look: true, Ino: n.ino, Uid: uid, Gid: gid}, &reply, nil)
	if err != nil && status.CodeOf(err) != status.Unsupported {
		return nil, err
	}
	return n.c.accounts.open(accountOf{reply.Dir, uid, gid}), nil
}

// noOwner is the number of a user or group that nobody has.
const noOwner = math.MaxUint32

// chargeName accepts a new name in a directory as far as quotas go, before the master knows of it; false: that is for the master to
// say. The account, which may be nil, has one inode more.
func (c *Client) chargeName(ctx context.Context, p *node, m *wire.Make) (*account, bool) {
	p.mu.Lock()
	limited, gid := p.attr.Flags&inode.HasQuota != 0, m.Gid
	if p.attr.Mode&0o2000 != 0 {
		gid = p.attr.Gid
	}
	p.mu.Unlock()
	if !limited {
		return nil, true
	}
	dir, known := c.quotaDir(ctx, p)
	if !known {
		return nil, false
	}
	a := c.accounts.open(accountOf{dir, m.Uid, gid})
	if c.accounts.take(a, &oneInode) {
		return a, true
	}
	if err := c.accounts.borrow(ctx, a, oneInode, quotaPatience, nil); err != nil {
		return nil, false
	}
	return a, c.accounts.take(a, &oneInode)
}

var oneInode = inode.Usage{inode.UsedInodes: 1}

// countAlike says whether the same quotas count in two directories, as far as is known here.
func (c *Client) countAlike(ctx context.Context, p, q *node) bool {
	limited := false
	for _, n := range []*node{p, q} {
		n.mu.Lock()
		limited = limited || n.attr.Flags&inode.HasQuota != 0
		n.mu.Unlock()
	}
	if !limited {
		return true
	}
	from, known := c.quotaDir(ctx, p)
	to, too := c.quotaDir(ctx, q)
	return known && too && from == to
}

// regroups says whether a change gives an inode to another group, and groups may have quotas: then they count in the root, too.
// Only root gives files to other users, which no quota forbids.
func (n *node) regroups(ctx context.Context, set *wire.SetAttr) bool {
	if set.Valid&wire.SetGid == 0 {
		return false
	}
	n.mu.Lock()
	exempt := n.known && (set.Gid == n.attr.Gid || set.Valid&wire.SetUid != 0 && set.Uid != n.attr.Uid)
	n.mu.Unlock()
	if exempt {
		return false
	}
	root, err := n.c.GetAttr(ctx, n.c.ses.Root())
	return err != nil || root.Attr.Flags&inode.HasQuota != 0
}

// tellUnnamed has the master know how large a file without a name is before it gets one under a quota.
func (n *node) tellUnnamed(ctx context.Context, p *node) error {
	p.mu.Lock()
	limited := p.attr.Flags&inode.HasQuota != 0
	p.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !limited || n.attr.Kind != inode.File || n.attr.Nlink != 0 || !n.known {
		return nil
	}
	return n.proto.CommitSize(ctx)
}
