package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const (
	nameTooLong = gofuse.Status(unix.ENAMETOOLONG)
	notTTY      = gofuse.Status(unix.ENOTTY)
)

// GetAttr is stat(2) of an inode that the kernel knows.
func (f *fileSystem) GetAttr(cancel <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) (code gofuse.Status) {
	if own := f.notify.OwnCall(in.Pid); own != nil {
		return f.answerOwn(cancel, own, &in.InHeader, out)
	}
	defer f.meters.observe(opGetAttr, time.Now(), &code)
	var by *handle
	if in.Flags()&gofuse.FUSE_GETATTR_FH != 0 {
		by = f.open.file(in.Fh())
	}
	n, ttl, err := f.tellAttr(f.context(cancel, &in.InHeader), &in.InHeader, by)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	out.SetTimeout(ttl)
	abi.FillAttr(&out.Attr, f.shown(&in.InHeader, &n.Attr), f.numbering)
	return gofuse.OK
}

// tellAttr gets attributes for an answer, and sees to it that the kernel has them even if it discards that answer.
// by is the handle of a read or an lseek, or nil.
func (f *fileSystem) tellAttr(ctx *transport.Request, h *gofuse.InHeader, by *handle) (client.Node, time.Duration, error) {
	q := f.inodes.Question(f.nodes.Ino(h.NodeId), isize.Stat, h)
	if by != nil {
		q.Through(by.Direct)
	}
	for {
		n, err := f.getAttr(ctx, h)
		if err != nil {
			return n, 0, err
		}
		fresh := state.InTrash(h.NodeId)
		if !fresh {
			if fresh, err = f.notify.Prepare(ctx, &q, f.shown(h, &n.Attr)); err != nil {
				return n, 0, err
			}
		}
		if fresh {
			f.refreshRights(ctx, h, &n.Attr)
			return n, q.Answer(f.attrTTL(&n)), nil
		}
	}
}

// getAttr answers only when what the kernel does with a directory's attributes
// is in order: it follows names in it.
func (f *fileSystem) getAttr(ctx *transport.Request, h *gofuse.InHeader) (client.Node, error) {
	ino, alone := f.nodes.Ino(h.NodeId), f.needsNoMaster(h)
	if !alone {
		f.hideNames(ctx, ino)
	}
	if f.dirs.AwaitExpired(ctx, ino, h.Pid) && f.dirs.Shorten(true) {
		f.log.Info("a caller that /proc does not show has had to wait: the kernel now caches names only briefly")
	}
	if alone {
		return f.getRoot(ctx, ino)
	}
	n, err := f.client.GetAttr(ctx, ino)
	if err == nil && h.NodeId == gofuse.FUSE_ROOT_ID {
		f.correctEchoes(ctx, h)
	}
	switch {
	case state.InTrash(h.NodeId):
		n.AttrTTL = 0
		return n, err
	case removedFile(&n.Attr): // a restore on this mount changes only its other node
		n.Attr.Nlink, n.AttrTTL = 0, 0
	case isStandIn(h), n.Attr.Nlink == 0 && f.inodes.Get(ino) == nil: // the trash ends capabilities without a revocation
		n.AttrTTL = 0
	}
	return n, err
}

// Statx is asked for when somebody wants to know the time of birth.
func (f *fileSystem) Statx(cancel <-chan struct{}, in *gofuse.StatxIn, out *gofuse.StatxOut) (code gofuse.Status) {
	defer f.meters.observe(opGetAttr, time.Now(), &code)
	n, ttl, err := f.tellAttr(f.context(cancel, &in.InHeader), &in.InHeader, nil)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	out.SetTimeout(ttl)
	abi.FillStatx(&out.Statx, f.shown(&in.InHeader, &n.Attr), f.numbering)
	if n.Attr.Btime == 0 && in.NodeId == gofuse.FUSE_ROOT_ID { // an echo has none
		out.Mask &^= unix.STATX_BTIME
	}
	return gofuse.OK
}

// SetAttr is chmod, chown, truncate, utimensat.
func (f *fileSystem) SetAttr(cancel <-chan struct{}, in *gofuse.SetAttrIn, out *gofuse.AttrOut) (code gofuse.Status) {
	if own := f.notify.OwnCall(in.Pid); own != nil {
		return f.answerOwn(cancel, own, &in.InHeader, out)
	}
	defer f.meters.observe(opSetAttr, time.Now(), &code)
	ctx, ino := f.context(cancel, &in.InHeader), f.nodes.Ino(in.NodeId)
	if err := f.keepHiddenOwners(ctx, ino, in); err != nil {
		return abi.StatusOfInode(err)
	}
	set := setAttr(in)
	if err := f.refuseRollback(ctx, in, &set); err != nil {
		return abi.StatusOfInode(err)
	}
	if code = f.permitsSet(ctx, in); code != gofuse.OK {
		return code
	}
	kind := isize.SetAttr
	switch {
	case in.Valid&gofuse.FATTR_SIZE != 0: // ftruncate(2) sets the time, too, to now
		f.client.Activity().Also(wire.CallTruncate)
		f.inodes.Settled(ctx, ino)
		if kind = isize.Truncate; in.Size > 0 {
			f.raiseLocked(ctx, ino, &in.InHeader)
		}
	case in.Valid&(gofuse.FATTR_MTIME|gofuse.FATTR_MTIME_NOW) != 0:
		f.writeMapped(ctx, ino)
	}
	q := f.inodes.Question(ino, kind, &in.InHeader)
	var n client.Node
	err := f.change(ctx, in.NodeId, func() (err error) {
		n, err = f.applySetAttr(ctx, ino, in, set)
		return err
	})
	if err == nil {
		n, err = f.prepare(ctx, &q, n)
	}
	if ctx.Killed() {
		f.notify.Forget(ino)
	}
	if err != nil {
		return abi.StatusOfInode(err)
	}
	if kind == isize.Truncate {
		f.wroteBesideTrash(ctx, f.inodes.Get(ino))
	}
	// Unlike any other reply, that of a SETATTR would make attributes valid even if they
	// were invalidated while it was on its way. So it makes none valid.
	abi.FillAttr(&out.Attr, f.shown(&in.InHeader, &n.Attr), f.numbering)
	return gofuse.OK
}

func (f *fileSystem) applySetAttr(ctx *transport.Request, ino inode.Ino, in *gofuse.SetAttrIn, set wire.SetAttr) (client.Node, error) {
	if in.Valid&(gofuse.FATTR_SIZE|gofuse.FATTR_UID|gofuse.FATTR_GID) != 0 && in.Valid&gofuse.FATTR_MODE == 0 {
		if err := f.killSgid(ctx, ino, &in.InHeader); err != nil {
			return client.Node{}, err
		}
	}
	if h := f.open.file(in.Fh); h != nil && in.Valid&gofuse.FATTR_FH != 0 {
		return h.file.SetAttr(ctx, set)
	}
	return f.client.SetAttr(ctx, ino, set)
}

// setAttr translates the kernel's request. FATTR_CTIME is not looked at: it
// comes only with the write-back cache, which is off.
func setAttr(in *gofuse.SetAttrIn) wire.SetAttr {
	s := wire.SetAttr{
		Mode:  in.Mode & 0o7777,
		Uid:   in.Uid,
		Gid:   in.Gid,
		Size:  in.Size,
		Atime: abi.JoinTime(in.Atime, in.Atimensec),
		Mtime: abi.JoinTime(in.Mtime, in.Mtimensec),
	}
	for _, b := range []struct {
		kernel, ours uint32
	}{
		{gofuse.FATTR_MODE, wire.SetMode},
		{gofuse.FATTR_UID, wire.SetUid},
		{gofuse.FATTR_GID, wire.SetGid},
		{gofuse.FATTR_SIZE, wire.SetSize},
		{gofuse.FATTR_ATIME, wire.SetAtime},
		{gofuse.FATTR_MTIME, wire.SetMtime},
		{gofuse.FATTR_KILL_SUIDGID, wire.SetKill},
	} {
		if in.Valid&b.kernel != 0 {
			s.Valid |= b.ours
		}
	}
	// "Now" is a time of its own, not a flag on the other one.
	if in.Valid&gofuse.FATTR_ATIME_NOW != 0 {
		s.Valid = s.Valid&^wire.SetAtime | wire.SetAtimeNow
	}
	if in.Valid&gofuse.FATTR_MTIME_NOW != 0 {
		s.Valid = s.Valid&^wire.SetMtime | wire.SetMtimeNow
	}
	return s
}

// writeMapped has pages written that were changed through a mapping: a time that is about to be
// set is to stay if nobody changes them again. The kernel does not say whether there are any.
func (f *fileSystem) writeMapped(ctx *transport.Request, ino inode.Ino) {
	if o := f.inodes.Get(ino); o != nil && o.MayBeMapped() {
		f.calls.Yield(ctx.Unique)
		f.notify.Data(ino)
		o.Stored(ctx)
	}
}
