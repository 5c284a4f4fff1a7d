package fuse

import (
	"slices"
	"strings"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// A snapshot must not give back a privilege that was taken away since: nobody can mend a program or a device in it.
// Backups need the modes, so as little as possible is hidden.

// permitsExec refuses to execute a file of a snapshot that has suid, sgid or capabilities.
func (f *fileSystem) permitsExec(ctx *transport.Request, ino inode.Ino, flags uint32) gofuse.Status {
	if !ino.ReadOnly() || flags&openToExecute == 0 {
		return gofuse.OK
	}
	n, err := f.client.GetAttr(ctx, ino)
	if n.Attr.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 || n.Attr.Flags&inode.HasCaps != 0 {
		return gofuse.EACCES
	}
	return abi.StatusOfInode(err)
}

// shown is what the caller of a request sees of an inode. The kernel opens devices without asking, so where it honours
// them those of snapshots have no permissions.
func (f *fileSystem) shown(h *gofuse.InHeader, a *inode.Attr) *inode.Attr {
	f.told(h, a)
	if a = f.mapping.shown(h, a); !a.Ino.ReadOnly() || a.Kind != inode.CharDev && a.Kind != inode.BlockDev {
		return a
	}
	if m, _ := mountedOn(f.dir); slices.Contains(strings.Split(m.flags, ","), "nodev") {
		return a
	}
	closed := *a
	closed.Mode = 0
	return &closed
}
