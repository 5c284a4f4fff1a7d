package client

import (
	"context"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
)

// notifier returns who keeps copies of what this client answers, or nil.
func (c *Client) notifier() Notifier {
	if b := c.notify.Load(); b != nil {
		return b.n
	}
	return nil
}

type notifierBox struct{ n Notifier }

// SetNotifier replaces Config.Notify.
func (c *Client) SetNotifier(n Notifier) { c.notify.Store(&notifierBox{n}) }

// batchNotifier is a Notifier that has Data and Attr for many files that are not open. Only such a one
// keeps bytes beyond R, so it has to go by File.KeepCache and MustDropPages at each open.
type batchNotifier interface {
	Closed([]inode.Ino)
	ClosedAttrs([]inode.Ino)
}

// notifyRecall makes the kernel forget what was recalled. It returns when that
// is done. The kernel may be waiting for a request that in turn waits for the
// answer to this recall; a Notifier does not wait for such a request.
func (c *Client) notifyRecall(work []*fileproto.Revocation) {
	t := c.notifier()
	if t == nil {
		return
	}
	all, batches := t.(batchNotifier)
	var closed, kept []inode.Ino
	for _, w := range work {
		for _, name := range w.Names {
			t.Entry(w.Ino, name)
		}
		n := nodeOf(w.Node)
		contents, names := w.Stale()
		n.mu.Lock()
		paged, idle := n.paged, n.dir == nil && n.life.Opens() == 0
		if contents {
			n.sawSize(n.attr.Size, false)
		}
		n.mu.Unlock()
		if names {
			n.tellNames(t)
		}
		switch {
		case !contents:
		case batches && idle && len(work) > 1 && w.KeepsPages:
			kept = append(kept, w.Ino)
		case batches && idle && len(work) > 1:
			closed = append(closed, w.Ino)
		case paged && (!batches || !w.KeepsPages):
			t.Data(w.Ino)
		default:
			t.Attr(w.Ino)
		}
	}
	if len(closed) > 0 {
		all.Closed(closed)
	}
	if len(kept) > 0 {
		all.ClosedAttrs(kept)
	}
}

// notifyChunk makes the kernel forget the pages of one chunk, or of the file where the Notifier can do no less.
func (c *Client) notifyChunk(ino inode.Ino, index uint32) {
	switch t := c.notifier().(type) {
	case nil:
	case interface{ Range(inode.Ino, int64, int64) }:
		t.Range(ino, int64(index)*chunk.Size, int64(index+1)*chunk.Size)
	default:
		t.Data(ino)
	}
}

// tellNames makes the kernel forget the names in a directory that it may have.
func (n *node) tellNames(t Notifier) {
	n.tellInherited(t)
	n.mu.Lock()
	d := n.dir
	if d == nil || len(d.kernel.voided) == 0 {
		n.mu.Unlock()
		return
	}
	names := d.kernel.voided
	d.kernel.voided = nil
	d.kernel.telling++
	n.mu.Unlock()
	tellEntries(t, n.ino, names)
	n.mu.Lock()
	d.kernel.telling--
	n.mu.Unlock()
}

// tellEntries calls Notifier.Entry for each name, or once for all where the Notifier can do that.
func tellEntries(t Notifier, dir inode.Ino, names []string) {
	if all, ok := t.(interface{ Entries(inode.Ino, []string) }); ok {
		all.Entries(dir, names)
		return
	}
	for _, name := range names {
		t.Entry(dir, name)
	}
}

// tellAttr makes the kernel ask for the attributes again. mu is held.
func (n *node) tellAttr() {
	if t := n.c.notifier(); t != nil {
		n.c.spawn(func() { t.Attr(n.ino) })
	}
}

// tellUnheard makes the kernel ask for the attributes of inodes that a change of names has changed, too, if
// the program was killed for which it was made: the kernel knows only the names, and not what became of them.
func (c *Client) tellUnheard(ctx context.Context, err error, inos ...inode.Ino) {
	t := c.notifier()
	if err != nil || !doomed(ctx) || t == nil {
		return
	}
	for _, ino := range inos {
		if ino != 0 {
			c.spawn(func() { t.Attr(ino) })
		}
	}
}

// invalidate makes the kernel forget a file's pages and attributes after a failed write. It takes them for clean, and
// would show them for as long as no other mount writes. n.mu is held.
func (d *fileData) invalidate() {
	n := d.n.pin()
	n.pages.valid = false
	started := n.c.spawn(func() {
		defer n.unpin()
		n.c.forgetInKernel(n)
		n.mu.Lock()
		defer n.mu.Unlock()
		d.invalidations--
		n.cond.Broadcast()
	})
	if !started {
		n.unpin()
		return
	}
	d.invalidations++
}

// forgetInKernel is for a node that lost rights with the connection, or written data.
func (c *Client) forgetInKernel(n *node) {
	t := c.notifier()
	if t == nil {
		return
	}
	n.mu.Lock()
	n.sawSize(n.attr.Size, false)
	n.mu.Unlock()
	n.tellNames(t)
	t.Data(n.ino)
}
