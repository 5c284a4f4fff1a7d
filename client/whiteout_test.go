package client

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestWhiteout(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	root, f := a.Root(), create(t, a, "old")
	noError(t, f.Close(), create(t, a, "new").Close())
	rename := func(from, to string, flags uint32, want status.Code) {
		t.Helper()
		err := a.RenameBy(bg, root, from, root, to, flags|wire.RenameWhiteout, &wire.Remover{Uid: 7, Gid: 8})
		if status.CodeOf(err) != want {
			t.Errorf("%s to %s with flags %d: %v, want %v", from, to, flags, err, want)
		}
		for _, c := range []*Client{a, b} {
			n, err := c.Lookup(bg, root, "old")
			if w := n.Attr; err != nil || w.Kind != inode.CharDev || w.Rdev != 0 || w.Mode != 0 || w.Uid != 7 || w.Gid != 8 {
				t.Errorf("the old name: %+v, %v", w, err)
			}
			if n, err := c.Lookup(bg, root, "new"); err != nil || n.Attr.Ino != f.Ino() {
				t.Errorf("the new name: %+v, %v", n.Attr, err)
			}
		}
	}
	rename("old", "new", 0, status.OK)
	rename("new", "new", 0, status.OK)
	rename("new", "old", wire.RenameNoReplace, status.Exists)
	rename("new", "old", wire.RenameExchange, status.Invalid)
	rename("absent", "new", 0, status.NotFound)
	limit(t, a, root, "dir", 0, map[string]uint64{"inodes": 2})
	rename("new", "third", 0, status.QuotaExceeded)
}
