package client

import (
	"time"

	"github.com/varvefs/varve/inode"
)

// resizes is when other mounts have changed a file's size, as far as this one has noticed. Guarded by node.mu.
type resizes struct {
	last         uint64 // 1 + a size that was seen without R, or until R was lost; 0: none
	grew, shrank int64  // monotonic; 0: never
}

// sawSize notes a size. If it is stable, only this mount can change it from now on. mu is held.
func (n *node) sawSize(size uint64, stable bool) {
	switch r := &n.resizes; {
	case r.last == 0:
	case size+1 > r.last:
		r.grew = n.c.now()
	case size+1 < r.last:
		r.shrank = n.c.now()
	}
	if n.resizes.last = size + 1; stable {
		n.resizes.last = 0
	}
}

// KnownAttr returns the attributes of an open file as its client last knew them, and whether other mounts may have made
// it longer or shorter within the time d. It asks no master.
func KnownAttr(f *File, d time.Duration) (a inode.Attr, grew, shrank bool) {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	stable := n.known && n.can(inode.R)
	if stable || f.besideWriter {
		n.sawSize(n.attr.Size, stable)
	}
	lately := func(at int64) bool { return d > 0 && f.unseen || at != 0 && n.c.now()-at < int64(d) }
	return n.attr, !stable || lately(n.resizes.grew), lately(n.resizes.shrank)
}

// unseen says whether the client has never had the attributes.
func (n *node) unseen() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.attr.Ino == 0 && n.resizes.last == 0
}
