package nameproto

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// No other mount can find a file that has never had a name (O_TMPFILE), and no crash of the host leaves anything of it. So
// its creation and its attributes are async operations without W on a directory, and without an intent log. Its first link
// waits for all of them, and fails if one was lost.

// Nameless reports whether the inode is a file that has never had a name, and is not about to get one.
func (n *Inode) Nameless() bool { return n.nameless && n.linking.Load() == 0 && n.Life().Orphaned() }

// bornNameless follows the creation of a file without a name, which the master holds for this mount.
func (n *Inode) bornNameless(a *inode.Attr) {
	n.nameless = true
	n.Life().Learn(a)
	n.Life().Hold()
}

// allowsNameless reports whether the mount can tell what a file without a name inherits from the directory, and that the
// master will not refuse it. That stays so during a use of R, which the creation counts until its answer.
func (n *Inode) allowsNameless() bool {
	if n.Async.Making || n.Async.Setting() { // the creation may overtake those
		return false
	}
	refusable := n.guarded() || n.Attr().Flags&(inode.HasQuota|inode.MirrorRoot) != 0 || !n.m.Host.Features().Has(wire.Release7)
	return n.current(inode.R) && n.isDir() && n.Life().Linked() && !refusable
}

// ExpectLink follows an async change of attributes. Programs set those of a Nameless file when they have written it, so
// the data can become durable now, and not while the link keeps others out of its directory.
func (n *Inode) ExpectLink() {
	if d := n.Data(); n.nameless && d != nil && !d.Stranded() && !d.Durable(d.Stamp()) {
		d.SyncLast(n.Is(), 0)
		d.Push()
	}
}
