package fuse

import (
	"cmp"
	"sync"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// Where everybody is mapped, each caller but root sees his own user and group in place of the mapped ones, as on
// MooseFS. Programs expect to own what they have made, and the kernel lets only the owner set an access list.

const (
	markMapped = 1 // the mark of a mapped caller who sees the true owners
	markFirst  = 2 // that of the first of the callers
	maxCallers = 1<<16 - markFirst
)

// callers numbers the real users of a mount, since the header of a request has room for only 16 more bits.
type callers struct {
	mu    sync.Mutex
	marks map[auth.User]uint16
	users []auth.User
}

func (c *callers) mark(u auth.User) uint16 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.marks == nil {
		c.marks = map[auth.User]uint16{}
	}
	if c.marks[u] == 0 && len(c.users) < maxCallers {
		c.marks[u], c.users = markFirst+uint16(len(c.users)), append(c.users, u)
	}
	return cmp.Or(c.marks[u], markMapped)
}

func (c *callers) user(mark uint16) auth.User {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.users[mark-markFirst]
}

// shown is what the caller of a request sees of an inode.
func (m *mapping) shown(h *gofuse.InHeader, a *inode.Attr) *inode.Attr {
	// The kernel would run a file with suid or sgid as the last user who has looked at it.
	if a = shownTo(h, a); h.Padding < markFirst || a.Kind == inode.File && a.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 {
		return a
	}
	own, caller := *a, m.callers.user(h.Padding)
	if own.Uid == h.Uid {
		own.Uid = caller.Uid
	}
	if own.Gid == h.Gid {
		own.Gid = caller.Gid
	}
	return &own
}

// varies reports whether callers see different owners of an inode. Then the kernel must not cache its attributes.
func (m *mapping) varies(c *client.Client, a *inode.Attr) bool {
	if m.all == nil {
		return false
	}
	all := cmp.Or(client.Enforced(c).MapAll, m.all)
	return a.Uid == all.Uid || a.Gid == all.Gid
}

// mapChown turns the caller's own user and group in a SETATTR into the mapped ones. The header is not mapped yet.
func mapChown(in []byte, as auth.User) {
	h := abi.Header(in)
	if h.Opcode != abi.OpSetAttr || len(in) < int(unsafe.Sizeof(gofuse.SetAttrIn{})) {
		return
	}
	to := &(*gofuse.SetAttrIn)(unsafe.Pointer(&in[0])).Owner
	if to.Uid == h.Uid {
		to.Uid = as.Uid
	}
	if to.Gid == h.Gid {
		to.Gid = as.Gid
	}
}
