package fuse

import (
	"encoding/binary"
	"strings"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const notSupported = gofuse.Status(unix.EOPNOTSUPP)

// checkXattrName refuses what no Linux file system stores.
func checkXattrName(name string) gofuse.Status {
	if len(name) > inode.NameMax {
		return gofuse.ERANGE
	}
	space, rest, _ := strings.Cut(name, ".")
	switch space {
	case "user", "trusted", "security":
		if rest == "" {
			return gofuse.EINVAL
		}
		return gofuse.OK
	}
	if inode.IsACL(name) {
		return gofuse.OK
	}
	return notSupported
}

// GetXAttr answers most questions from the inode's flags, which come with its
// attributes: files without any extended attribute cost no trip to the master.
func (f *fileSystem) GetXAttr(cancel <-chan struct{}, h *gofuse.InHeader, name string, dest []byte) (n uint32, code gofuse.Status) {
	defer f.meters.observe(opXattr, time.Now(), &code)
	if code = checkXattrName(name); code != gofuse.OK {
		return 0, code
	}
	if name == inode.XattrCaps && f.notify.OwnCall(h.Pid) != nil { // see self.File.SetAttr
		return 0, gofuse.ENODATA
	}
	ino := f.nodes.Ino(h.NodeId)
	if inode.IsACL(name) {
		f.inodes.Get(ino).GrantACL()
	}
	ctx := f.context(cancel, h)
	f.awaitFailed(ctx, h.NodeId)
	code = f.permits(ctx, func() wire.Message { return &wire.GetXattr{Ino: ino, Name: name} })
	if code != gofuse.OK {
		return 0, code
	}
	node, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return 0, abi.StatusOfInode(err)
	}
	if name == inode.XattrCaps {
		f.beforeTruncation(ctx, h, &node.Attr)
	}
	if !node.Attr.MayHaveXattr(name) {
		return 0, gofuse.ENODATA
	}
	value, err := f.client.GetXattr(ctx, ino, name)
	if err != nil {
		return 0, abi.StatusOfInode(err)
	}
	return fit(dest, value)
}

// ListXAttr lists the names, each ended by a zero byte.
func (f *fileSystem) ListXAttr(cancel <-chan struct{}, h *gofuse.InHeader, dest []byte) (n uint32, code gofuse.Status) {
	defer f.meters.observe(opXattr, time.Now(), &code)
	ino := f.nodes.Ino(h.NodeId)
	ctx := f.context(cancel, h)
	node, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return 0, abi.StatusOfInode(err)
	}
	if node.Attr.Flags&(inode.HasXattr|inode.HasACL|inode.HasCaps) == 0 {
		return 0, gofuse.OK
	}
	names, err := f.client.ListXattr(ctx, ino)
	if err != nil {
		return 0, abi.StatusOfInode(err)
	}
	// The kernel refuses others than administrators the values, but leaves it to us not to list the names.
	isTrusted := func(name string) bool { return strings.HasPrefix(name, "trusted.") }
	if rest := inode.HideXattrs(names, isTrusted); len(rest) < len(names) && !capable(h, unix.CAP_SYS_ADMIN) {
		names = rest
	}
	return fit(dest, names)
}

// fit copies value to dest. go-fuse turns the ERANGE of an empty dest into the
// answer "this many bytes".
func fit(dest, value []byte) (uint32, gofuse.Status) {
	if len(dest) < len(value) {
		return uint32(len(value)), gofuse.ERANGE
	}
	return uint32(copy(dest, value)), gofuse.OK
}

// SetXAttr sets one attribute; the flags are those of setxattr(2).
func (f *fileSystem) SetXAttr(cancel <-chan struct{}, in *gofuse.SetXAttrIn, name string, data []byte) (code gofuse.Status) {
	defer f.meters.observe(opXattr, time.Now(), &code)
	if name == wire.ToolRouteXattr && len(data) == 8 {
		f.proofs.add(f.nodes.Ino(in.NodeId), binary.LittleEndian.Uint64(data))
	}
	if code = checkXattrName(name); code != gofuse.OK {
		return code
	}
	if len(data) > inode.XattrMax {
		return gofuse.Status(unix.E2BIG)
	}
	value := append([]byte(nil), data...) // data is go-fuse's again when this returns
	ctx, ino := f.context(cancel, &in.InHeader), f.nodes.Ino(in.NodeId)
	if code = f.permitsXattr(ctx, in, name); code != gofuse.OK {
		return code
	}
	kill, err := f.aclKillsSgid(ctx, in, name)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	set := func() error { return f.client.SetXattr(ctx, ino, name, value, in.Flags, kill) }
	code = abi.StatusOfInode(f.change(ctx, in.NodeId, set))
	if ctx.Killed() {
		f.notify.Forget(ino)
	}
	return code
}

// RemoveXAttr removes one attribute.
func (f *fileSystem) RemoveXAttr(cancel <-chan struct{}, h *gofuse.InHeader, name string) (code gofuse.Status) {
	defer f.meters.observe(opXattr, time.Now(), &code)
	if code = checkXattrName(name); code != gofuse.OK {
		return code
	}
	ctx, ino := f.context(cancel, h), f.nodes.Ino(h.NodeId)
	code = f.permitsChange(ctx, func() wire.Message { return &wire.RemoveXattr{Ino: ino, Name: name} })
	if code != gofuse.OK {
		return code
	}
	code = abi.StatusOfInode(f.change(ctx, h.NodeId, func() error { return f.client.RemoveXattr(ctx, ino, name) }))
	if ctx.Killed() {
		f.notify.Forget(ino)
	}
	return code
}
