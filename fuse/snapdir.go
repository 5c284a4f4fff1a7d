package fuse

import (
	"slices"
	"strings"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
)

// statIno is st_ino. A file has the same in all snapshots between which it has not changed, so that backup programs
// pass over it. It never has that of the living file, for which cp and diff would take it.
func statIno(a *inode.Attr) inode.Ino {
	if a.Ino.Snap() == 0 || a.Kind == inode.Dir {
		return a.Ino
	}
	return a.Ino.In(inode.SnapID(a.Gen))
}

// mayShowAs reports whether st can be the statIno of an inode.
func mayShowAs(ino, st inode.Ino) bool {
	return ino == st || ino.Snap() != 0 && ino.In(st.Snap()) == st
}

// A snapshot must not give back a privilege that was taken away since: nobody can mend a program or a device in it.
// Backups need the modes, so as little as possible is hidden.

// permitsExec refuses to execute a file of a snapshot that has suid, sgid or capabilities.
func (f *fileSystem) permitsExec(ctx *request, ino inode.Ino, flags uint32) gofuse.Status {
	if !ino.ReadOnly() || flags&openToExecute == 0 {
		return gofuse.OK
	}
	n, err := f.client.GetAttr(ctx, ino)
	if n.Attr.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 || n.Attr.Flags&inode.HasCaps != 0 {
		return gofuse.EACCES
	}
	return statusOfInode(err)
}

// shown is what the caller of a request sees of an inode. The kernel opens devices without asking, so where it honours
// them those of snapshots have no permissions.
func (f *fileSystem) shown(h *gofuse.InHeader, a *inode.Attr) *inode.Attr {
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

// climbers are the threads that have looked up ".." of a .snapshot, with the answer. The kernel does so to find the
// path of a handle, and next searches that directory for the name: that one listing has it. The zero value is empty.
type climbers struct {
	mu   sync.Mutex
	dirs map[uint32]inode.Ino
}

func (c *climbers) add(thread uint32, dir inode.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dirs == nil {
		c.dirs = map[uint32]inode.Ino{}
	}
	c.dirs[thread] = dir
}

// take reports whether a thread that opens a directory searches it for its .snapshot.
func (c *climbers) take(thread uint32, dir inode.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	searches := c.dirs[thread] == dir
	delete(c.dirs, thread)
	return searches
}
