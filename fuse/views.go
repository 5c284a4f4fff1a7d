package fuse

import (
	"maps"
	"sync"

	"github.com/varvefs/varve/inode"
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

// view is a directory as it was in a snapshot, and all below it.
type view struct {
	snapDir inode.Ino // or the root of a mirror, whose own names lead into the snapshot
	snap    inode.SnapID
}

func (v view) top() inode.Ino { return v.snapDir.In(v.snap) }

type countedView struct {
	view
	lookups uint64 // the kernel's, of all its nodes
}

// views numbers the views. The zero value is empty.
type views struct {
	mu      sync.Mutex
	numbers map[view]uint32
	all     map[uint32]*countedView
	limit   int // of all, beyond idleViews
}

func inView(node uint64) bool       { return node&nodeKind == viewNode }
func viewNumber(node uint64) uint32 { return uint32(node>>32) % viewNumbers }

// of returns the view of a node that is inView; false: it is from an old handle.
func (t *views) of(node uint64) (view, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.all[viewNumber(node)]; v != nil {
		return v.view, true
	}
	return view{}, false
}

// answered counts an entry of a directory that the kernel is given, and returns its node.
func (t *views) answered(v view, dir inode.Ino) uint64 {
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
func (t *views) add(v view) uint32 {
	if t.all == nil {
		t.all, t.numbers = map[uint32]*countedView{}, map[view]uint32{}
	}
	if len(t.all) >= t.limit+idleViews {
		maps.DeleteFunc(t.all, func(_ uint32, v *countedView) bool { return v.lookups == 0 })
		maps.DeleteFunc(t.numbers, func(_ view, number uint32) bool { return t.all[number] == nil })
		t.limit = 2 * len(t.all)
	}
	const goldenRatio = 0x9e3779b97f4a7c15
	number := viewNumber(uint64(v.top()) * goldenRatio)
	for t.all[number] != nil {
		number = (number + 1) % viewNumbers
	}
	t.all[number], t.numbers[v] = &countedView{view: v}, number
	return number
}

// forget takes a FORGET of a node that is inView.
func (t *views) forget(node, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.all[viewNumber(node)]; v != nil {
		v.lookups -= min(lookups, v.lookups)
	}
}

// viewFor returns the view of an inode that was found from a node; false: its node is its number.
func (n nodes) viewFor(from uint64, a *inode.Attr) (view, bool) {
	if a.Kind != inode.Dir || a.Ino.Snap() == 0 {
		return view{}, false
	}
	if inView(from) {
		return n.views.of(from)
	}
	dir := n.ino(from)
	if !dir.ReadOnly() {
		return view{dir, a.Ino.Snap()}, true
	}
	return view{dir, a.Ino.Snap()}, dir.IsSnapDir() && a.Flags&inode.SnapRoot == 0 && dir != n.root().SnapDir()
}

// parent returns ".." of a node, given that of its inode.
func (n nodes) parent(node uint64, ofInode inode.Ino) inode.Ino {
	if inView(node) {
		v, ok := n.views.of(node)
		if ok && (v.top() == inode.Ino(node).In(v.snap) || v.top() == ofInode && !v.snapDir.ReadOnly()) {
			return v.snapDir
		}
	}
	return ofInode
}
