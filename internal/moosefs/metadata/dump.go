package metadata

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
)

var kindNames = [...]string{"none", "file", "directory", "symlink", "fifo", "block", "char", "socket", "trashed", "sustained"}

func (k Kind) String() string { return kindNames[k] }

// Dump writes all that an import depends on, one line for each thing.
func (t *Tree) Dump(to io.Writer) error {
	w := bufio.NewWriter(to)
	fmt.Fprintf(w, "cluster %016X version %d\n", t.Cluster, t.Version)
	for _, id := range slices.Sorted(maps.Keys(t.Classes)) {
		fmt.Fprintf(w, "class %d %q : %s\n", id, t.Classes[id].Name, t.Classes[id].Definition)
	}
	for _, glob := range t.Globs() {
		fmt.Fprintf(w, "pattern %q\n", glob)
	}
	for page, nodes := range t.nodes.pages {
		for i := 0; nodes != nil && i < len(nodes); i++ {
			if nodes[i].Kind != 0 {
				t.dumpInode(w, Ino(page*pageItems+i))
			}
		}
	}
	return w.Flush()
}

func (t *Tree) dumpInode(w io.Writer, ino Ino) {
	n := t.node(ino)
	fmt.Fprintf(w, "%d %v mode %04o owner %d:%d times %d %d %d flags %v", ino, n.Kind, t.Mode(ino), n.Uid, n.Gid,
		n.Atime, n.Mtime, n.Ctime, n.Flags)
	if n.Kind.HasClass() {
		fmt.Fprintf(w, " class %d trash %dh", n.Class, n.TrashHours)
	}
	switch {
	case n.Kind.hasChunks():
		fmt.Fprintf(w, " size %d chunks %d", n.Size, t.AppendChunks(nil, ino))
	case n.Kind == Symlink:
		fmt.Fprintf(w, " target %q", t.Target(ino))
	case t.Rdev(ino) != 0:
		fmt.Fprintf(w, " device %#x", t.Rdev(ino))
	}
	if n.Kind == Trashed {
		fmt.Fprintf(w, " path %q", t.Trash[ino])
	}
	fmt.Fprintln(w)
	if q, has := t.Quotas[ino]; has {
		fmt.Fprintf(w, "%d quota flags %#x soft %d hard %d grace %d\n", ino, q.Flags, q.Soft, q.Hard, q.Grace)
	}
	for _, x := range t.Xattrs(ino) {
		fmt.Fprintf(w, "%d xattr %q %x\n", ino, x.Name, x.Value)
	}
	for name, child := range t.Children(ino) {
		fmt.Fprintf(w, "%d name %q %d\n", ino, name, child)
	}
}
