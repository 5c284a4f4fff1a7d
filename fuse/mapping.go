package fuse

import (
	"cmp"
	"sync/atomic"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The rule of a credential may map root, or everybody, to one user. The gate writes that user into the request and
// marks it, so that every handler takes him for the caller. The kernel has checked the real user, and lets root pass
// everything: for marked requests the handlers check again, at lookup, open and each change. For other requests see
// recheck.go.
//
// Where everybody is mapped the kernel's checks would keep users from what they have just made. Such a mount is made
// without them, and so has to go on mapping everybody until it ends.

// mapping is what the mount knows of that.
type mapping struct {
	all      *auth.User  // everybody was mapped to this user when it was mounted; nil: the kernel checks permissions
	warned   atomic.Bool // that this is not as the rule has it now
	callers  callers
	searched searched
}

// mappedTo is the user that the gate has mapped the caller to; else zero. The kernel leaves the mark zero.
func mappedTo(h *gofuse.InHeader) auth.User {
	if h.Padding == 0 {
		return auth.User{}
	}
	return auth.User{Uid: h.Uid, Gid: h.Gid}
}

// mapCaller maps the caller of a request.
func (f *fileSystem) mapCaller(in []byte) {
	h, rule := abi.Header(in), client.Enforced(f.client)
	if rule == nil {
		return
	}
	as, maps := rule.Map(h.Uid, h.Gid)
	switch {
	case f.mapping.all != nil && rule.MapAll == nil:
		as, maps = *f.mapping.all, true
		f.warnOfMapping("the credential no longer maps all users; this mount does until it is mounted again")
	case f.mapping.all == nil && rule.MapAll != nil:
		f.warnOfMapping("the credential maps all users, and did not when this was mounted; until it is mounted again " +
			"users need permission both as themselves and as the mapped user")
	}
	if !maps {
		return
	}
	mark := uint16(markMapped)
	if f.mapping.all != nil && h.Uid != 0 {
		mark = f.mapping.callers.mark(auth.User{Uid: h.Uid, Gid: h.Gid})
		mapChown(in, as)
	}
	h.Uid, h.Gid, h.Padding = as.Uid, as.Gid, mark
	if h.Opcode == abi.OpWrite && as.Uid != 0 && len(in) >= int(unsafe.Sizeof(gofuse.WriteIn{})) {
		// The kernel spares root the loss of suid and sgid. Pages that were changed through a mapping have no caller.
		if w := (*gofuse.WriteIn)(unsafe.Pointer(&in[0])); w.WriteFlags&gofuse.WRITE_CACHE == 0 {
			w.WriteFlags |= gofuse.WRITE_KILL_SUIDGID
		}
	}
}

func (f *fileSystem) warnOfMapping(text string) {
	if !f.mapping.warned.Load() && !f.mapping.warned.Swap(true) {
		f.log.Warn(text, "dir", f.dir)
	}
}

// judge runs check for a caller who is mapped to a user other than root. It must come before the handler has begun
// anything that others wait for.
func (f *fileSystem) judge(ctx *transport.Request, check func(*permit.Judge) error) gofuse.Status {
	if ctx.As.Uid == 0 {
		return gofuse.OK
	}
	return abi.StatusOfInode(client.Judge(ctx, f.client, auth.Actor{User: ctx.As}, check))
}

// permits is judge for the request that req gives.
func (f *fileSystem) permits(ctx *transport.Request, req func() wire.Message) gofuse.Status {
	if ctx.As.Uid == 0 && f.copies.AnyDoubted() {
		return f.recheckRequest(ctx, req())
	}
	return f.judge(ctx, func(j *permit.Judge) error { return j.Check(req()) })
}

// permitsChange is permits for a change: a read-only rule is named first, as the kernel names a read-only mount.
func (f *fileSystem) permitsChange(ctx *transport.Request, req func() wire.Message) gofuse.Status {
	if ctx.As.Uid == 0 {
		return f.recheckRequest(ctx, req())
	}
	return f.judge(ctx, func(j *permit.Judge) error { return cmp.Or(f.writableRule(), j.Check(req())) })
}

func (f *fileSystem) writableRule() error {
	if f.client.ReadOnly() {
		return status.ReadOnly
	}
	return nil
}

// permitsMake is judge for a new inode, which may lose sgid.
func (f *fileSystem) permitsMake(ctx *transport.Request, m *wire.Make) gofuse.Status {
	if ctx.As.Uid == 0 {
		return f.recheckAccess(ctx, m.Parent, inode.MayWrite|inode.MayExec)
	}
	return f.judge(ctx, func(j *permit.Judge) error {
		dir := j.Inode(m.Parent)
		m.Mode = j.Created(dir, m.What, m.Mode)
		return cmp.Or(f.writableRule(), j.MayMake(dir, &inode.Attr{Kind: m.What, Mode: m.Mode, Uid: m.Uid, Gid: m.Gid}))
	})
}

// openToExecute is among the flags of the OPEN of an execve(2): FMODE_EXEC.
const openToExecute = 0x20

// permitsOpen is judge for an OPEN or OPENDIR.
func (f *fileSystem) permitsOpen(ctx *transport.Request, in *gofuse.OpenIn) gofuse.Status {
	if ctx.As.Uid == 0 {
		return f.recheckAccess(ctx, f.nodes.Ino(in.NodeId), needToOpen(in.Flags))
	}
	return f.judge(ctx, func(j *permit.Judge) error {
		if in.Flags&unix.O_TRUNC != 0 {
			in.Mode |= gofuse.OPEN_KILL_SUIDGID
		}
		return f.mayAccess(j, in.NodeId, needToOpen(in.Flags))
	})
}

// needToOpen is what the flags of open(2) need of inode.MayRead and so on.
func needToOpen(flags uint32) uint32 {
	if flags&openToExecute != 0 {
		return inode.MayExec
	}
	return access.ToOpen(flags)
}

func (f *fileSystem) mayAccess(j *permit.Judge, node uint64, need uint32) error {
	if err := f.writableRule(); err != nil && need&inode.MayWrite != 0 {
		return err
	}
	return j.May(j.Inode(f.nodes.Ino(node)), need)
}

// Access is access(2) and chdir(2). The kernel asks only where it does not check permissions itself.
func (f *fileSystem) Access(cancel <-chan struct{}, in *gofuse.AccessIn) gofuse.Status {
	check := func(j *permit.Judge) error { return f.mayAccess(j, in.NodeId, in.Mask&7) }
	return f.judge(f.request(cancel, &in.InHeader), check)
}

// permitsSet is judge for a SETATTR. It takes suid and sgid away where the kernel does that for others than root.
func (f *fileSystem) permitsSet(ctx *transport.Request, in *gofuse.SetAttrIn) gofuse.Status {
	if ctx.As.Uid == 0 {
		return f.recheckSet(ctx, in)
	}
	return f.judge(ctx, func(j *permit.Judge) error {
		n := j.Inode(f.nodes.Ino(in.NodeId))
		if !j.MayKeepSgid(n.Gid) {
			in.Mode &^= unix.S_ISGID
		}
		if in.Valid&gofuse.FATTR_SIZE != 0 {
			if in.Valid |= gofuse.FATTR_KILL_SUIDGID; in.Valid&gofuse.FATTR_FH != 0 {
				return nil // ftruncate(2): the open was checked
			}
		}
		set := setAttr(in)
		return cmp.Or(f.writableRule(), j.MaySet(n, set.Valid, &inode.Attr{Mode: set.Mode, Uid: set.Uid, Gid: set.Gid}))
	})
}

// permitsXattr is judge for a SETXATTR. An access list may take sgid away.
func (f *fileSystem) permitsXattr(ctx *transport.Request, in *gofuse.SetXAttrIn, name string) gofuse.Status {
	if ctx.As.Uid == 0 {
		return f.recheckRequest(ctx, &wire.SetXattr{Ino: f.nodes.Ino(in.NodeId), Name: name})
	}
	return f.judge(ctx, func(j *permit.Judge) error {
		n := j.Inode(f.nodes.Ino(in.NodeId))
		if name == inode.XattrAccess && !j.MayKeepSgid(n.Gid) {
			in.SetXAttrFlags |= gofuse.SETXATTR_ACL_KILL_SGID
		}
		return cmp.Or(f.writableRule(), j.MaySetXattr(n, name, false))
	})
}
