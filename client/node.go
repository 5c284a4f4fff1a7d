package client

import (
	"context"
	"sync/atomic"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/wire"
)

// node is what the client knows of one inode. It stays in the table while it is
// pinned: by operations in work, open files, unwritten data and recalls. A mount has hundreds of thousands, so what only
// files in use need belongs into fileData.
type node struct {
	c       *Client
	ino     inode.Ino
	order   uint64       // in which the table has made its nodes
	pins    atomic.Int32 // from 0 to 1 only under table.mu
	granted atomic.Bool  // the mount or its kernel has had a capability on it since it was last returned

	epoch epoch

	lru.Links[node] // guarded by table.mu

	mu   nodeLock
	cond cond // anything below has changed

	proto nameproto.Inode // runs the protocol on caps, known, attr, life and data

	use       cacheUse
	receiving int32 // Files of the receiver that has attempt
	caps      caps.State
	attr      inode.Attr // with the local changes that W allows

	known     bool // attr was filled under a capability that is still held
	active    bool // it is in table.active
	fetched   bool // W has come ahead of a program: see set
	hadData   bool // data has existed, so the reader and the kernel may have bytes
	writeOnly bool // no program has opened it for reading since it was written; see readback.go
	paged     bool // for the revocations in work: the kernel may have pages
	pages     kernelPages

	loss  lossRecord
	saved savedNode

	life  lifecycle.Inode
	files openFiles
	shut  uint64 // data.stamp at the last close(2)

	resizes resizes

	learned int64 // monotonic: when the master last said what attr is
	read    int64 // the access time by a read here that the master may not know; 0: none

	attempt uint64 // under which the receiver of a mirror has last written it; see OpenReceived

	target []byte
	xattrs xattrCache

	dir   *dirState      // of a directory
	data  *fileData      // of a file that is open, or was lately; see filedata.go
	first *wire.ChunkLoc // while data is nil: where the first chunk is; nil: not known
}

// newNode makes a node. table.mu is held.
func newNode(c *Client, ino inode.Ino) *node {
	n := &node{c: c, ino: ino, order: c.table.made.Add(1)}
	n.mu.n, n.use.last = n, c.table.ticks.Load()
	n.proto.Init(&c.proto, nodeOwner{n}, ino, fileproto.State{Caps: &n.caps, Attr: &n.attr, Known: &n.known, Life: &n.life})
	c.table.versions.restore(n)
	return n
}

// can says whether capability r may be used now. mu is held.
func (n *node) can(r inode.Rights) bool {
	n.relied()
	return n.caps.May(r) && n.c.ses.Alive()
}

// fresh says whether the reply to a call may speak of capabilities that are still lent. mu is held.
func (n *node) fresh(k *session.Call) bool { return n.caps.Fresh(k.Num()) }

// pin keeps a node that is already pinned.
func (n *node) pin() *node {
	if n.pins.Add(1) < 2 {
		panic("BUG: a node that is not pinned is pinned again")
	}
	return n
}

func (n *node) unpin() {
	if n.pins.Add(-1) < 0 {
		panic("BUG: a node is unpinned twice")
	}
}

// await releases mu until something has changed or ctx is over. mu is held.
func (n *node) await(ctx context.Context) error { return n.proto.Wait(ctx) }
