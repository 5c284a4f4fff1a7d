package state

import (
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/inode"
)

// Nodes maps inode numbers to the kernel's node ids. They are the same but for
// the mount's root, which the kernel always calls 1, for stand-ins (fuse/moved.go), in views (views.go) and for
// files that were found in the trash (fuse/removed.go).
// The root gets another number when it is restored from the trash.
type Nodes struct {
	Root  func() inode.Ino
	Views *Views
}

// The highest bits of the node ids that are no inode's number. Those of snapshots begin with 0b11.
const (
	nodeKind = 0b111 << 61
	standIn  = 0b100 << 61
	viewNode = 0b101 << 61

	trashKind = 0b1111 << 60 // stand-ins and trash nodes divide their kind by one more bit
	trashNode = 0b1001 << 60
)

// TrashNode is the node id of a file that was found by a path through the trash. No notification reaches it but those
// of cache.Invalidator.DropTrashPages.
func TrashNode(ino inode.Ino) uint64 { return trashNode | uint64(ino) }

// HasTrashNode reports whether an inode's number fits into a TrashNode.
func HasTrashNode(ino inode.Ino) bool { return ino&trashKind == 0 }

// InTrash reports whether a node is a TrashNode.
func InTrash(node uint64) bool { return node&trashKind == trashNode }

// Node is the node id of an inode, outside of views.
func (n Nodes) Node(ino inode.Ino) uint64 {
	if ino == n.Root() {
		return gofuse.FUSE_ROOT_ID
	}
	return uint64(ino)
}

// Ino is the inode of a node.
func (n Nodes) Ino(node uint64) inode.Ino {
	if node == gofuse.FUSE_ROOT_ID {
		return n.Root()
	}
	if InTrash(node) {
		return inode.Ino(node &^ trashKind)
	}
	switch node & nodeKind {
	case standIn:
		node &= 1<<StandInBits - 1
	case viewNode:
		v, _ := n.Views.of(node) // nothing is in snapshot 0
		return inode.Ino(node).In(v.Snap)
	}
	return inode.Ino(node)
}

// EntryName is a name in a directory.
type EntryName struct {
	Dir  inode.Ino
	Name string
}

// The node id of a stand-in has standIn, a serial number and the inode's number. An earlier stand-in may still
// have a dentry, too.
const StandInBits = 48 // for the inode's number

// StandsIn says whether a node is a stand-in.
func StandsIn(node uint64) bool { return node&trashKind == standIn }
