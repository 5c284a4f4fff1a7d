package fuse

import (
	"encoding/binary"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// The flags that users set on files and directories, as the kernel and chattr(1) know them. The client refuses what
// they forbid. The answer to a statx(2) has them, but Linux takes nothing from it besides basic attributes and the time of
// birth (fuse_do_statx). So it does not know them, and lets access(2) and mmap(2) pass where a local file system would not.

// shownTo is what somebody sees of an inode: without owner, everybody but root sees himself there, with the rights of
// the owner.
func shownTo(h *gofuse.InHeader, a *inode.Attr) *inode.Attr {
	if a.Extra&inode.NoOwner == 0 || h.Uid == 0 {
		return a
	}
	own := *a
	own.Uid, own.Gid = h.Uid, h.Gid
	own.Mode = a.Mode&^0o77 | a.Mode>>3&0o70 | a.Mode>>6&0o7
	return &own
}

// keepHiddenOwners takes out of a chown(2) what only repeats the owners that shownTo has shown, as cp -p and editors do.
// The kernel allows that as no change, and it would give the inode to the caller, or its owner's inode to another group.
func (f *fileSystem) keepHiddenOwners(ctx *transport.Request, ino inode.Ino, in *gofuse.SetAttrIn) error {
	var shown uint32
	if in.Owner.Uid == in.Caller.Uid {
		shown |= gofuse.FATTR_UID
	}
	if in.Owner.Gid == in.Caller.Gid {
		shown |= gofuse.FATTR_GID
	}
	if in.Valid&shown == 0 || in.Caller.Uid == 0 {
		return nil
	}
	return f.use(ctx, in.NodeId, func() error {
		n, err := f.client.GetAttr(ctx, ino)
		if err == nil && n.Attr.Extra&inode.NoOwner != 0 {
			in.Valid = in.Valid&^shown | gofuse.FATTR_KILL_SUIDGID
		}
		return err
	})
}

// Requests of ioctl_fs(2) about flags, and those flags that there are here.
const (
	getFlags    = unix.FS_IOC_GETFLAGS
	setFlags    = unix.FS_IOC_SETFLAGS
	getFileAttr = 2<<30 | fileAttrSize<<16 | 'X'<<8 | 31 // FS_IOC_FSGETXATTR
	setFileAttr = 1<<30 | fileAttrSize<<16 | 'X'<<8 | 32 // FS_IOC_FSSETXATTR

	fileAttrSize = 28 // of a struct fsxattr, which begins with the flags
	flagsSize    = 4
)

// kernelFlags are the bits that these requests have for a flag.
var kernelFlags = []struct {
	extra      inode.Extra
	flag, attr uint32
}{
	{inode.AppendOnly, 0x20, 0x10}, // FS_APPEND_FL, FS_XFLAG_APPEND
	{inode.Immutable, 0x10, 0x8},   // FS_IMMUTABLE_FL, FS_XFLAG_IMMUTABLE
}

// kernelBit is the bit of one of them for a request.
func kernelBit(cmd uint32, i int) uint32 {
	if cmd == getFlags || cmd == setFlags {
		return kernelFlags[i].flag
	}
	return kernelFlags[i].attr
}

// tellFlags answers lsattr(1).
func (f *fileSystem) tellFlags(ctx *transport.Request, cmd uint32, ino inode.Ino, out []byte) gofuse.Status {
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	var bits uint32
	for i, k := range kernelFlags {
		if n.Attr.Extra&k.extra != 0 {
			bits |= kernelBit(cmd, i)
		}
	}
	if len(out) < flagsSize {
		return gofuse.EINVAL
	}
	clear(out)
	binary.NativeEndian.PutUint32(out, bits)
	return gofuse.OK
}

// takeFlags does what chattr(1) wants. Kernels before 5.13 leave it to us who may.
func (f *fileSystem) takeFlags(ctx *transport.Request, h *gofuse.InHeader, cmd uint32, ino inode.Ino, in []byte) gofuse.Status {
	if len(in) < flagsSize {
		return gofuse.EINVAL
	}
	bits := binary.NativeEndian.Uint32(in)
	var set, reset inode.Extra
	for i, k := range kernelFlags {
		if bit := kernelBit(cmd, i); bits&bit != 0 {
			set, bits = set|k.extra, bits&^bit
		} else {
			reset |= k.extra
		}
	}
	if bits != 0 || cmd == setFileAttr && !allZero(in[flagsSize:]) { // such as a project
		return notSupported
	}
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	is := n.Attr.Extra
	switch becomes := is.Change(set, reset, n.Attr.Kind); {
	case becomes == is:
		return gofuse.OK
	case !capable(h, unix.CAP_LINUX_IMMUTABLE), is&becomes&inode.Immutable != 0: // as ext4 has it: only when it is not immutable any more
		return gofuse.EPERM
	}
	f.writeMapped(ctx, ino)
	return abi.StatusOfInode(f.client.SetExtra(ctx, ino, set, reset))
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
