package state

import (
	"sync"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// a/.snapshot/s/b and a/b/.snapshot/s are one inode, but the kernel gives a directory one dentry, and would move it to
// and fro with its working directories. So each way into a snapshot is a view, whose directories have nodes of their
// own. Files may have any number of dentries, and share their node and pages among all views.
//
// The outermost way needs no view, so its handles outlive the mount. No notification reaches the nodes of a view: they
// do not change, and after the removal of their snapshot nothing in them can be opened.

// The node id of a directory in a view has viewNode, the view's number, and the low half of the inode's number.
const (
	viewNumbers = 1 << 29
	idleViews   = 1 << 16 // are kept though the kernel has forgotten them: an NFS client may have handles
)

// View is a directory as it was in a snapshot, and all below it.
type View struct {
	snapDir inode.Ino // or the root of a mirror, whose own names lead into the snapshot
	Snap    inode.SnapID
}

func (v View) top() inode.Ino { return v.snapDir.In(v.Snap) }

type viewRecord struct {
	View
	lookups uint64 // the kernel's, of all its nodes
	number  uint32
}

// Views numbers the views.
type Views struct {
	saved *memtable.Table[viewRecord]

	mu      sync.Mutex
	numbers map[View]uint32
	all     map[uint32]*viewRecord
	limit   int // of all, beyond idleViews
}

// LoadViews returns the table that s keeps. Call it once.
func (s *Store) LoadViews() *Views {
	t := &Views{saved: s.views, all: map[uint32]*viewRecord{}, numbers: map[View]uint32{}}
	for _, r := range s.views.All() {
		t.all[r.number], t.numbers[r.View] = r, r.number
	}
	return t
}

// InView says whether a node is a directory in a view.
func InView(node uint64) bool       { return node&nodeKind == viewNode }
func viewNumber(node uint64) uint32 { return uint32(node>>32) % viewNumbers }

// of returns the view of a node that is InView; false: it is from an old handle.
func (t *Views) of(node uint64) (View, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.all[viewNumber(node)]; v != nil {
		return v.View, true
	}
	return View{}, false
}

// Answered counts an entry of a directory that the kernel is given, and returns its node.
func (t *Views) Answered(v View, dir inode.Ino) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	number, known := t.numbers[v]
	if !known {
		number = t.add(v)
	}
	t.all[number].lookups++
	return viewNode | uint64(number)<<32 | uint64(uint32(dir))
}

// add numbers a view by a hash, so that old handles are good again once their view is entered. mu is held.
func (t *Views) add(v View) uint32 {
	if len(t.all) >= t.limit+idleViews {
		for key, r := range t.saved.All() {
			if r.lookups == 0 {
				delete(t.all, r.number)
				delete(t.numbers, r.View)
				t.saved.Remove(key)
			}
		}
		t.limit = 2 * len(t.all)
	}
	const goldenRatio = 0x9e3779b97f4a7c15
	number := viewNumber(uint64(v.top()) * goldenRatio)
	for t.all[number] != nil {
		number = (number + 1) % viewNumbers
	}
	_, r := t.saved.Add(viewRecord{View: v, number: number})
	t.all[number], t.numbers[v] = r, number
	return number
}

// Forget takes a FORGET of a node that is InView.
func (t *Views) Forget(node, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.all[viewNumber(node)]; v != nil {
		v.lookups -= min(lookups, v.lookups)
	}
}

// ViewFor returns the view of an inode that was found from a node; false: its node is its number.
func (n Nodes) ViewFor(from uint64, a *inode.Attr) (View, bool) {
	if a.Kind != inode.Dir || a.Ino.Snap() == 0 {
		return View{}, false
	}
	dir := n.Ino(from)
	if !dir.ReadOnly() || dir.Snap() > a.Ino.Snap() { // the root of a mirror, also in a later snapshot of a directory above
		return View{dir, a.Ino.Snap()}, true
	}
	if InView(from) && dir.Snap() == a.Ino.Snap() {
		return n.Views.of(from)
	}
	return View{dir, a.Ino.Snap()}, dir.IsSnapDir() && a.Flags&inode.SnapRoot == 0 && dir != n.Root().SnapDir()
}

// Parent returns ".." of a node, given that of its inode.
func (n Nodes) Parent(node uint64, ofInode inode.Ino) inode.Ino {
	if InView(node) {
		v, ok := n.Views.of(node)
		if ok && (v.top() == inode.Ino(node).In(v.Snap) || v.top() == ofInode && !v.snapDir.IsSnapDir()) {
			return v.snapDir
		}
	}
	return ofInode
}
