package master

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
)

// Of the mounts that take turns in a directory one may cache names, until the next change of another.
func TestNamesAreCachedForATurn(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	for i := range 4 {
		a.mkfile(inode.Root, fmt.Sprint("a", i))
		b.getattr(inode.Root)
		if e := b.lookup(inode.Root, "x"); e.DirRights&inode.D == 0 {
			t.Fatalf("turn %d: %+v", i, e)
		}
		a, b = b, a
	}
}
