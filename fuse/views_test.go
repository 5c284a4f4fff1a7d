package fuse

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestViewsInUseOutliveIdleOnes(t *testing.T) {
	n := nodes{root: func() inode.Ino { return inode.Root }, views: new(views)}
	used := map[uint64]inode.Ino{}
	for i := range inode.Ino(3 * idleViews) {
		v := view{(i / 100).SnapDir(), inode.MaxSnapID - inode.SnapID(i%100)}
		if node := n.views.answered(v, v.top()); i%1001 == 0 {
			used[node] = v.top()
		} else {
			n.views.forget(node, 1)
		}
	}
	if len(n.views.all) > idleViews+2*len(used) || len(n.views.numbers) != len(n.views.all) {
		t.Errorf("%d views and %d numbers are kept", len(n.views.all), len(n.views.numbers))
	}
	for node, ino := range used {
		if n.ino(node) != ino || !n.parent(node, 0).IsSnapDir() {
			t.Errorf("node %x is inode %d, want %d", node, n.ino(node), ino)
		}
	}
	var a aliases
	a.serial.Store(1<<16 - 2)
	if ino := n.ino(a.newStandIn(7)); ino != 7 {
		t.Errorf("a stand-in with a high serial number is inode %d", ino)
	}
}
