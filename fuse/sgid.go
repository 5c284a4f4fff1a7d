package fuse

import (
	"errors"
	"slices"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// markKill sets the flag with which Linux 5.11 asks to take suid and sgid away. An older kernel goes by its own copy of
// the mode, which another mount may have outdated.
func markKill(in []byte) {
	var flags *uint32
	var kill uint32
	switch h, p := abi.Header(in), unsafe.Pointer(&in[0]); {
	case h.Opcode == abi.OpWrite && len(in) >= int(unsafe.Sizeof(gofuse.WriteIn{})):
		if w := (*gofuse.WriteIn)(p); w.WriteFlags&gofuse.WRITE_CACHE == 0 { // mapped pages have no caller
			flags, kill = &w.WriteFlags, gofuse.WRITE_KILL_SUIDGID
		}
	case h.Opcode == abi.OpSetAttr && len(in) >= int(unsafe.Sizeof(gofuse.SetAttrIn{})):
		if s := (*gofuse.SetAttrIn)(p); s.Valid&gofuse.FATTR_SIZE != 0 {
			flags, kill = &s.Valid, gofuse.FATTR_KILL_SUIDGID
		}
	case h.Opcode == abi.OpOpen && len(in) >= int(unsafe.Sizeof(gofuse.OpenIn{})):
		if o := (*gofuse.OpenIn)(p); o.Flags&unix.O_TRUNC != 0 {
			flags, kill = &o.Mode, gofuse.OPEN_KILL_SUIDGID
		}
	}
	if flags != nil && !capable(abi.Header(in), unix.CAP_FSETID) {
		*flags |= kill
	}
}

// aclKillsSgid reports whether setting an extended attribute takes sgid away. Linux says so since 5.13.
func (f *fileSystem) aclKillsSgid(ctx *transport.Request, in *gofuse.SetXAttrIn, name string) (bool, error) {
	if f.store.Mount.Flags&gofuse.CAP_SETXATTR_EXT != 0 {
		return in.SetXAttrFlags&gofuse.SETXATTR_ACL_KILL_SGID != 0, nil
	}
	if name != inode.XattrAccess || capable(&in.InHeader, unix.CAP_FSETID) {
		return false, nil
	}
	n, err := f.client.GetAttr(ctx, f.nodes.Ino(in.NodeId))
	return !slices.Contains(groupsOf(ctx, &in.Caller), n.Attr.Gid), err
}

// killIDs takes suid and sgid from a file that is about to be changed by a request which, unlike
// WRITE and SETATTR, has no flag for it. The kernel has taken the file capabilities.
func (f *fileSystem) killIDs(ctx *transport.Request, ino inode.Ino, h *gofuse.InHeader) error {
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil || n.Attr.Mode&(unix.S_ISUID|unix.S_ISGID) == 0 || capable(h, unix.CAP_FSETID) {
		return err
	}
	_, err = f.client.SetAttr(ctx, ino, wire.SetAttr{Valid: wire.SetKill})
	f.notify.Attr(ino) // execve(2) goes by the mode that the kernel has
	if err != nil {
		return err
	}
	return f.killSgid(ctx, ino, h)
}

// killSgid completes wire.SetKill, which leaves sgid on a file without group-execute. Linux takes that, too, unless the
// caller is in the file's group, and only the mount knows the caller's groups.
func (f *fileSystem) killSgid(ctx *transport.Request, ino inode.Ino, h *gofuse.InHeader) error {
	if capable(h, unix.CAP_FSETID) {
		return nil
	}
	n, err := f.client.GetAttr(ctx, ino)
	a := &n.Attr
	if err != nil || !access.SgidOutlivesKill(a) || slices.Contains(groupsOf(ctx, &h.Caller), a.Gid) {
		return err
	}
	_, err = f.client.SetAttr(ctx, ino, wire.ClearingIDs(a.Mode))
	f.notify.Attr(ino)
	if errors.Is(err, status.Perm) {
		return nil // the mode of an append-only file cannot be set
	}
	return err
}
