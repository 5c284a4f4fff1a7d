package state

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestViewsInUseOutliveIdleOnes(t *testing.T) {
	n := Nodes{Root: func() inode.Ino { return inode.Root }, Views: open(t, nil).LoadViews()}
	used := map[uint64]inode.Ino{}
	for i := range inode.Ino(3 * idleViews) {
		v := View{(i / 100).SnapDir(), inode.MaxSnapID - inode.SnapID(i%100)}
		if node := n.Views.Answered(v, v.top()); i%1001 == 0 {
			used[node] = v.top()
		} else {
			n.Views.Forget(node, 1)
		}
	}
	if len(n.Views.all) > idleViews+2*len(used) || len(n.Views.numbers) != len(n.Views.all) {
		t.Errorf("%d views and %d numbers are kept", len(n.Views.all), len(n.Views.numbers))
	}
	for node, ino := range used {
		if n.Ino(node) != ino || !n.Parent(node, 0).IsSnapDir() {
			t.Errorf("node %x is inode %d, want %d", node, n.Ino(node), ino)
		}
	}
	a := open(t, nil).LoadAliases()
	a.store.Mount.standIns.Store(1<<16 - 2)
	if ino := n.Ino(a.NewStandIn(7)); ino != 7 {
		t.Errorf("a stand-in with a high serial number is inode %d", ino)
	}
}

func TestNodes(t *testing.T) {
	whole := Nodes{Root: func() inode.Ino { return inode.Root }}
	sub := Nodes{Root: func() inode.Ino { return 77 }}
	if whole.Node(1) != 1 || whole.Node(77) != 77 || whole.Ino(1) != 1 || whole.Ino(77) != 77 {
		t.Error("the whole file system's numbers are not its own")
	}
	if sub.Node(77) != 1 || sub.Ino(1) != 77 || sub.Node(78) != 78 || sub.Ino(78) != 78 {
		t.Error("the root of a subdirectory mount is not node 1")
	}
}
