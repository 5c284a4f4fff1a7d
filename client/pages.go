package client

import (
	"slices"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The kernel keeps the pages of a closed file whatever happens to the file; package fileproto says whether they are valid.
// If they are not, or the mount does not know, the kernel drops them as part of the next open.

// kernelPages is what a node knows of them. It is guarded by node.mu.
type kernelPages struct {
	valid bool // they are as good as what is read now, once the opens under way have returned
	clean bool // none is left that was outdated while the file was closed
}

// keepsPages decides for a new File whether the kernel may keep the pages. mu is held.
func (n *node) keepsPages() bool {
	p, current := &n.pages, n.known && n.can(inode.R)
	keep := p.valid && current && n.c.policy.enabled(auth.Read) == nil
	p.valid = current && n.attr.Extra&inode.NoDataCache == 0
	p.clean = p.clean && (keep || n.files.first != nil)
	return keep
}

// MustDropPages reports whether the kernel has to drop its pages in the open of f, whatever KeepCache says. The kernel
// does so after the answer, and for some opens not at all. So each open must ask for it until one such File is used.
func MustDropPages(f *File) bool {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	f.drops = !f.n.pages.clean
	return f.drops
}

// opened notes a call through f, which proves that its open has returned. n.mu is held.
func (f *File) opened() { f.n.pages.clean = f.n.pages.clean || f.drops }

// versionsPerNode is of how many files the mount remembers the version, for each node that its table has room for.
const versionsPerNode = 8

// pageVersions has the versions of the kernel's pages of files that have no node. It is guarded by table.mu.
type pageVersions map[inode.Ino]inode.Version

// keep takes the version of a node that leaves the table. It makes room at random: by age, each pass over a data set that
// is a little too large would find nothing.
func (p pageVersions) keep(n *node, nodes int64) {
	if n.proto.Version() == 0 || !n.pages.valid || !n.pages.clean {
		return
	}
	for ino := range p {
		if int64(len(p)) < nodes*versionsPerNode {
			break
		}
		delete(p, ino)
	}
	p[n.ino] = n.proto.Version()
}

// restore gives it to a new node.
func (p pageVersions) restore(n *node) {
	if v, ok := p[n.ino]; ok {
		delete(p, n.ino)
		n.proto.Remember(v)
		n.pages = kernelPages{valid: true, clean: true}
	}
}

// askVersions precedes the return of R. It gets the versions that cached files lack, such as those that were read just
// after a failover.
func (c *Client) askVersions(nodes []*node) {
	var req wire.Revalidate
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return !n.pages.valid || !n.known || n.proto.Version() != 0
	})
	if len(nodes) == 0 {
		return
	}
	for _, n := range nodes {
		req.Inos = append(req.Inos, n.ino)
	}
	var reply wire.RevalidateReply
	ctx := c.ses.Requiring(c.ctx, wire.Release6, status.Unsupported)
	_ = c.ses.Do(ctx, &req, &reply, func(k *session.Call, err error) { // else the files are read again
		if err != nil || k.Abandoned() || len(reply.Inodes) != len(nodes) {
			return
		}
		for i, n := range nodes {
			n.mu.Lock()
			if r := &reply.Inodes[i]; r.Rights != 0 && n.fresh(k) {
				n.learn(&r.Attr)
			}
			n.mu.Unlock()
		}
	})
}
