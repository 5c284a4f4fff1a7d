package manifest

import (
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/status"
)

// Keeps reports whether Varve can store an inode. Linux makes no other symbolic links, but MooseFS has other clients.
func Keeps(t *metadata.Tree, ino metadata.Ino) bool {
	target := t.Target(ino)
	return t.Attr(ino).Kind != metadata.Symlink || target != "" && len(target) <= inode.TargetMax && !strings.Contains(target, "\x00")
}

// Xattrs divides the extended attributes of an inode by whether Varve can store them.
func Xattrs(t *metadata.Tree, ino metadata.Ino) (kept, dropped []metadata.Xattr) {
	names, kind := 0, KindOf(t.Attr(ino).Kind)
	for _, x := range t.Xattrs(ino) {
		probe := inode.Attr{Kind: kind}
		if _, code := probe.SetXattr(x.Name, []byte(x.Value), 0, false, false, names); code != status.OK {
			dropped = append(dropped, x)
		} else {
			kept, names = append(kept, x), names+len(x.Name)+1
		}
	}
	return kept, dropped
}

var kinds = [...]inode.Kind{
	metadata.File: inode.File, metadata.Dir: inode.Dir, metadata.Symlink: inode.Symlink, metadata.Fifo: inode.FIFO,
	metadata.BlockDev: inode.BlockDev, metadata.CharDev: inode.CharDev, metadata.Socket: inode.Socket,
}

// KindOf is for an inode that has a name.
func KindOf(k metadata.Kind) inode.Kind { return kinds[k] }

// ClassOf renames a class that is called as a number, unless it is that goal: in Varve those never change.
func ClassOf(c metadata.Class) Class {
	switch {
	case c.IsGoal:
		return Class{Name: c.Name}
	case strings.Trim(c.Name, "0123456789") == "":
		return Class{"mfs-" + c.Name, c.Definition}
	}
	return Class{c.Name, c.Definition}
}
