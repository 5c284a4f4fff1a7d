package fuse

import (
	"math"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/wire"
)

// asker is whose process asks.
func (q *toolQuestion) asker() *wire.Asker {
	return &wire.Asker{
		Uid: q.who.Uid, Gid: q.who.Gid,
		Groups: groupsOf(q.ctx, &q.who), Dropped: droppedBy(&q.who), Root: uint64(q.sees.root),
	}
}

// droppedBy gives the capabilities that a process of user 0 lacks, as far as its host's kernel tells them.
func droppedBy(who *gofuse.Caller) uint64 {
	if who.Uid != 0 || who.Pid == 0 {
		return 0
	}
	var caps [2]unix.CapUserData
	if unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3, Pid: int32(who.Pid)}, &caps[0]) != nil {
		return math.MaxUint64
	}
	return uint64(^caps[0].Effective) // those that concern files are all among the first 32
}

// may says whether the user may do with an inode what need has of inode.MayRead and so on.
func (q *toolQuestion) may(a *inode.Attr, need uint32) bool {
	if access.Surely(a, q.who.Uid, need) {
		return true
	}
	var list inode.ACL
	if a.Flags&inode.HasACL != 0 {
		text, err := q.f.client.GetXattr(q.ctx, a.Ino, inode.XattrAccess)
		if err == nil {
			list, err = inode.ParseACL(text)
		}
		if err != nil {
			return false
		}
	}
	return a.May(q.asker().Cred(), need, list)
}

// groupsOf lists the groups of a process that waits for us, as far as its host's kernel tells them. One that is mapped
// has one group.
func groupsOf(ctx *transport.Request, who *gofuse.Caller) []uint32 {
	groups := []uint32{who.Gid}
	if ctx.As.Uid != 0 {
		return groups
	}
	creds, _ := proc.CredsOf(who.Pid)
	return append(groups, creds.Groups...)
}
