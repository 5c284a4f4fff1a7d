package client

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// After rm b/f; mv b b2 the trash has the old path, however deep the file was and whether the rename is async or not.
func TestRenameFollowsRemovalsBelow(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := c.SetAttr(bg, c.Root(), wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	must(err)
	top := alone(t, c, "top")
	for i := range 12 {
		name := fmt.Sprint("b", i)
		dir := mkdir(t, c, top, name)
		for range i % 3 {
			dir = mkdir(t, c, dir, "sub")
		}
		_, err := c.Make(bg, wire.Make{Parent: dir, Name: "f", What: inode.FIFO, Mode: 0o600})
		must(err)
		must(c.Remove(bg, dir, "f", false))
		must(c.Rename(bg, top, name, []inode.Ino{top, c.Root()}[i%2], name+"-new", 0))
		must(c.async.drain(bg))
		at := c.Root()
		for _, part := range []string{inode.TrashName, "top", name} {
			a, err := c.Lookup(bg, at, part)
			if err != nil {
				t.Fatalf("%s in the trash: %v", part, err)
			}
			at = a.Attr.Ino
		}
	}
}
