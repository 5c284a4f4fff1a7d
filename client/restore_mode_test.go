package client

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func TestLinkRestoredOverTheLastNameKeepsTheMode(t *testing.T) {
	o := newOrders(t)
	set := func(ino inode.Ino, s wire.SetAttr) {
		_, err := o.SetAttr(bg, ino, s)
		noError(t, err, o.async.drain(bg))
	}
	set(inode.Root, wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	file := o.make(inode.Root, "file", inode.File, 0o664)
	_, err := o.Link(bg, file, inode.Root, "link")
	noError(t, err, o.async.drain(bg), o.Remove(bg, inode.Root, "link", false), o.async.drain(bg))
	set(file, wire.SetAttr{Valid: inode.SetTrash | inode.SetMtime, Mtime: 1 << 62})
	trash, err := o.Lookup(bg, inode.Root, inode.TrashName)
	noError(t, err)
	noError(t, o.Rename(bg, trash.Attr.Ino, "link", inode.Root, "file", 0))
	for _, c := range []*Client{o.Client, o.cl.connect(nil)} {
		if n, err := c.Lookup(bg, inode.Root, "file"); err != nil || n.Attr.Ino != file || n.Attr.Mode != 0o664 {
			t.Errorf("%+v, %v", n.Attr, err)
		}
	}
}
