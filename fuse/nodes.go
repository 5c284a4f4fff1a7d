package fuse

import (
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/inode"
)

// nodes maps inode numbers to the kernel's node ids. They are the same but for
// the mount's root, which the kernel always calls 1, for stand-ins (moved.go) and in views (views.go).
// The root gets another number when it is restored from the trash.
type nodes struct {
	root  func() inode.Ino
	views *views
}

// The highest bits of the node ids that are no inode's number. Those of snapshots begin with 0b11.
const (
	nodeKind = 0b111 << 61
	standIn  = 0b100 << 61
	viewNode = 0b101 << 61
)

func (n nodes) node(ino inode.Ino) uint64 {
	if ino == n.root() {
		return gofuse.FUSE_ROOT_ID
	}
	return uint64(ino)
}

func (n nodes) ino(node uint64) inode.Ino {
	if node == gofuse.FUSE_ROOT_ID {
		return n.root()
	}
	switch node & nodeKind {
	case standIn:
		node &= 1<<standInBits - 1
	case viewNode:
		v, _ := n.views.of(node) // nothing is in snapshot 0
		return inode.Ino(node).In(v.snap)
	}
	return inode.Ino(node)
}
