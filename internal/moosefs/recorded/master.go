package recorded

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/refresh"
)

// Master is a refresh.Master that answers from a tree.
type Master struct {
	sync.Mutex
	Tree  *metadata.Tree
	OnAsk func(metadata.Ino) // is called with the lock held, before each answer about an inode; may be nil
	Asked int                // inodes
}

// Classes lists them in no order.
func (m *Master) Classes(context.Context) ([]metadata.Class, error) {
	m.Lock()
	defer m.Unlock()
	return slices.Collect(maps.Values(m.Tree.Classes)), nil
}

func (m *Master) find(ino metadata.Ino) error {
	if m.OnAsk != nil {
		m.OnAsk(ino)
	}
	if m.Tree.Attr(ino).Kind == 0 || m.Tree.Links(ino) == 0 && ino != metadata.Root {
		return refresh.ErrGone
	}
	return nil
}

// Inode knows none without a name.
func (m *Master) Inode(_ context.Context, ino metadata.Ino) (*metadata.Inode, string, error) {
	m.Lock()
	defer m.Unlock()
	m.Asked++
	if err := m.find(ino); err != nil {
		return nil, "", err
	}
	in, class := InodeOf(m.Tree, ino)
	return in, class.Name, nil
}

// Names lists a directory.
func (m *Master) Names(_ context.Context, dir metadata.Ino) (names []metadata.Name, err error) {
	m.Lock()
	defer m.Unlock()
	if err := m.find(dir); err != nil {
		return nil, err
	}
	for name, ino := range m.Tree.Children(dir) {
		in, _ := InodeOf(m.Tree, ino)
		names = append(names, metadata.Name{Name: name, Ino: ino, Shown: in.Attr, Links: in.Links})
	}
	return names, nil
}

// Tree is that of a new cluster after some operations, one in each second from 1000 on.
func Tree(operations ...string) *metadata.Tree {
	t := Image([]byte("MFSM NEW"))
	t.Time = 999
	Do(t, operations...)
	return t
}

// Do has a tree follow operations, and returns their lines. It is no model of MooseFS, but does what the tests mean:
// those that name an inode give it a ctime, and a SNAPSHOT copies one file, to the number that is its first result.
func Do(t *metadata.Tree, operations ...string) (log []byte) {
	for _, op := range operations {
		text := fmt.Appendf(nil, "%d: %d|%s", t.Version, t.Time+1, op)
		l := must(metadata.ParseLine(text))
		t.Estimate(l)
		t.Observe(l)
		follow(t, string(l.Op), strings.FieldsFunc(op, func(r rune) bool { return strings.ContainsRune("(,):", r) })[1:])
		for _, ino := range l.Touch().Inodes {
			if ino != 0 && string(l.Op) != "WRITE" {
				Edit(t, ino, func(in *metadata.Inode) { in.Ctime = l.Time })
			}
		}
		log = append(append(log, text...), '\n')
	}
	return log
}

// Edit changes an inode without a line.
func Edit(t *metadata.Tree, ino metadata.Ino, change func(*metadata.Inode)) {
	in, _ := InodeOf(t, ino)
	change(in)
	t.Put(ino, in)
}

// follow does what Tree.Estimate leaves out.
func follow(t *metadata.Tree, op string, fields []string) {
	n := func(i int) uint32 { return uint32(must(strconv.Atoi(fields[i]))) }
	edit := func(i int, change func(*metadata.Inode)) { Edit(t, metadata.Ino(n(i)), change) }
	switch op {
	case "CREATE":
		edit(8, func(in *metadata.Inode) { in.Mode, in.Uid, in.Gid = uint16(n(3)&^n(4)), n(5), n(6) })
	case "SNAPSHOT":
		t.Estimate(must(metadata.ParseLine(fmt.Appendf(nil, "0: 0|CREATE(%d,%s,1):%d", n(1), fields[2], n(8)))))
		from, _ := InodeOf(t, metadata.Ino(n(0)))
		from.Links, from.Flags = 1, from.Flags|inode.Snapshot
		t.Put(metadata.Ino(n(8)), from)
	case "APPEND":
		from, _ := InodeOf(t, metadata.Ino(n(1)))
		edit(0, func(in *metadata.Inode) { in.Size, in.Chunks = from.Size, from.Chunks })
	case "REPAIR":
		edit(0, func(in *metadata.Inode) { in.Chunks[n(1)] = 0 })
	case "SETSCLASS":
		edit(0, func(in *metadata.Inode) { in.Class = uint8(n(3)) })
	case "SETTRASHTIME":
		edit(0, func(in *metadata.Inode) { in.TrashHours = uint16(n(2) / 3600) })
	case "SETXATTR":
		edit(0, func(in *metadata.Inode) {
			in.Xattrs = append(in.Xattrs, metadata.Xattr{Name: fields[1], Value: fields[2]})
		})
	case "QUOTA":
		edit(0, func(in *metadata.Inode) { in.Quota = metadata.Quota{Flags: uint8(n(2)), Soft: [4]uint64{uint64(n(4))}} })
	}
}
