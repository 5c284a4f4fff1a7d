package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/inode"
)

// ttl bounds a TTL by what the Invalidator relies on.
func ttl(d time.Duration) time.Duration { return min(max(d, 0), cache.MaxTTL) }

// fillEntry answers with a name's inode. Without cacheable the name must be
// looked up again at once; the attributes keep their own TTL.
func (f *fileSystem) fillEntry(out *gofuse.EntryOut, h *gofuse.InHeader, n *client.Node, cacheable bool) {
	out.NodeId = f.nodes.Node(n.Attr.Ino)
	if out.NodeId != gofuse.FUSE_ROOT_ID { // with another than 0, kernels before 6.9 may give up the whole mount
		out.Generation = abi.Generation
	}
	if v, ok := f.nodes.ViewFor(h.NodeId, &n.Attr); ok { // an earlier mount may have given its number to another
		out.NodeId, out.Generation = f.nodes.Views.Answered(v, n.Attr.Ino), uint64(v.Snap)
	}
	shown, made := f.shown(h, &n.Attr), h.Opcode != abi.OpLookup && h.Opcode != abi.OpReadDirPlus
	if f.notify.PrepareEntry(shown, made) {
		out.SetAttrTimeout(f.inodes.Get(n.Attr.Ino).Named(f.attrTTL(n)))
	}
	if cacheable && !isStandIn(h) {
		out.SetEntryTimeout(f.entryTTL(n))
	}
	abi.FillAttr(&out.Attr, shown, f.numbering)
}

// entryTTL is how long the kernel may keep a name. Where it checks no permissions it asks for no directory's attributes,
// so nothing could keep it from a name whose expiry is pending.
func (f *fileSystem) entryTTL(n *client.Node) time.Duration {
	if f.mapping.all != nil {
		return 0
	}
	return min(ttl(n.EntryTTL), f.dirs.TTL())
}

// attrTTL is how long the kernel may keep attributes. Those of a directory are
// asked for again while the kernel has names in it to forget: see
// dirs.AwaitExpired.
func (f *fileSystem) attrTTL(n *client.Node) time.Duration {
	if n.Attr.Extra&(inode.NoOwner|inode.NoAttrCache) != 0 || n.Attr.Kind == inode.Dir && f.dirs.Pending(n.Attr.Ino) {
		return 0
	}
	if f.mapping.varies(f.client, &n.Attr) || n.Attr.Kind == inode.Dir && f.mapping.searched.changed(&n.Attr) {
		return 0
	}
	return ttl(n.AttrTTL)
}

// capable says whether who has made a request has a capability, as far as root may lack it. Of a
// thread in another namespace of processes nothing is known but whose it is.
func capable(h *gofuse.InHeader, capability int) bool {
	if h.Uid != 0 || h.Pid == 0 {
		return h.Uid == 0
	}
	var caps [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3, Pid: int32(h.Pid)}, &caps[0])
	return err != nil || caps[capability/32].Effective&(1<<(capability%32)) != 0
}
