package fuse

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/rights"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The kernel checks the permissions of callers who are not mapped. The mount checks again where the kernel's copy of an
// inode may be outdated: see package rights.

// told notes the attributes of an answer.
func (f *fileSystem) told(h *gofuse.InHeader, a *inode.Attr) {
	open := f.inodes.Get(a.Ino) != nil
	if !a.Ino.ReadOnly() && (open || !removedFile(a)) { // other nodes than the inode's own are read-only
		f.copies.Told(a, rights.Answer{Open: open, Taken: h.Opcode == abi.OpSetAttr, Busy: f.inheritedBusy(a)}, time.Now)
	}
}

// inheritedBusy reports whether the kernel may have an inode from an earlier process, and is likely to discard an answer.
// To doubt all such inodes would slow every call down after a reload.
func (f *fileSystem) inheritedBusy(a *inode.Attr) bool {
	return f.resumedAt != 0 && a.Btime < f.resumedAt && f.client.Now().Sub(time.Unix(0, a.Ctime)) < lately
}

// refreshRights gives the kernel a new mode or owner of a file that is not open. Beside a writer on another mount a
// revocation is likely to overtake the answer, and a refusal by the old copy would never reach this mount.
func (f *fileSystem) refreshRights(ctx *transport.Request, h *gofuse.InHeader, a *inode.Attr) {
	if a.Kind != inode.File || !f.copies.NeedsRefresh(a.Ino) || removedFile(a) || f.inodes.Get(a.Ino).HasHandles() {
		return
	}
	// If the caller holds the inode's lock, the refresh would follow its call, and keep the mount busy.
	if ctx.Waits(); proc.FileLockOf(h.Pid, false) == proc.LockNotHeld || f.barriers.begin(h.NodeId).passed() {
		if again := f.notify.Refresh(ctx, f.shown(h, a), h); !again {
			f.copies.Refreshed(a)
		}
	}
}

// recheck runs check by the current attributes.
func (f *fileSystem) recheck(ctx *transport.Request, check func(*permit.Judge) error) gofuse.Status {
	if f.mapping.all != nil { // everybody is root
		return gofuse.OK
	}
	who := rights.CallerOf(ctx.Thread, ctx.Caller.Uid, ctx.Caller.Gid)
	return abi.StatusOfInode(client.Judge(ctx, f.client, auth.Actor{}, func(j *permit.Judge) error {
		return f.copies.Recheck(who, j.Tree, check)
	}))
}

// ownsAll reports whether the caller counts as the owner of every inode.
func ownsAll(ctx *transport.Request) bool {
	return capable(&gofuse.InHeader{Caller: gofuse.Caller{Owner: ctx.Caller, Pid: ctx.Thread}}, unix.CAP_FOWNER)
}

// outdated is Copies.Doubted for a check of the owner, before which the kernel does not ask for attributes.
func (f *fileSystem) outdated(ctx *transport.Request, ino inode.Ino) bool {
	if ino.ReadOnly() || ownsAll(ctx) {
		return f.copies.Doubted(ino)
	}
	n, err := f.client.GetAttr(ctx, ino)
	return err == nil && !f.copies.Current(&n.Attr) // after an error the request fails, too
}

// outdatedName is outdated for the removal of a name. moves: to another directory.
func (f *fileSystem) outdatedName(ctx *transport.Request, dir inode.Ino, name string, moves bool) bool {
	if f.copies.Doubted(dir) {
		return true
	}
	last, known := f.copies.Last(dir)
	sticks := !known || last.Mode&unix.S_ISVTX != 0 && last.Uid != ctx.Caller.Uid
	if matters := sticks || moves && f.copies.AnyDoubted(); !matters || ownsAll(ctx) {
		return false
	}
	n, err := f.client.Lookup(ctx, dir, name)
	return err == nil && !f.copies.Current(&n.Attr)
}

// recheckRequest is recheck for a request about names or extended attributes.
func (f *fileSystem) recheckRequest(ctx *transport.Request, req wire.Message) gofuse.Status {
	doubted := false
	switch m := req.(type) {
	case *wire.Lookup:
		doubted = f.copies.Doubted(m.Parent)
	case *wire.GetXattr:
		doubted = strings.HasPrefix(m.Name, "user.") && f.copies.Doubted(m.Ino)
	case *wire.SetXattr:
		doubted = f.outdatedXattr(ctx, m.Ino, m.Name)
	case *wire.RemoveXattr:
		doubted = f.outdatedXattr(ctx, m.Ino, m.Name)
	case *wire.Remove:
		doubted = f.outdatedName(ctx, m.Parent, m.Name, false)
	case *wire.Rename:
		moves := m.Parent != m.NewParent
		doubted = f.outdatedName(ctx, m.Parent, m.Name, moves) ||
			f.outdatedName(ctx, m.NewParent, m.NewName, moves && m.Flags&wire.RenameExchange != 0)
	case *wire.Link:
		if doubted = f.outdated(ctx, m.Ino) && linksProtected(); !doubted {
			return f.recheckAccess(ctx, m.Parent, inode.MayWrite|inode.MayExec)
		}
	}
	if !doubted {
		return gofuse.OK
	}
	return f.recheck(ctx, func(j *permit.Judge) error { return j.Check(req) })
}

// outdatedXattr is outdated for the change of an extended attribute. Other names depend on capabilities alone.
func (f *fileSystem) outdatedXattr(ctx *transport.Request, ino inode.Ino, name string) bool {
	return (inode.IsACL(name) || strings.HasPrefix(name, "user.")) && f.outdated(ctx, ino)
}

// linksProtected reports whether link(2) needs rights to the file on this host.
func linksProtected() bool {
	text, _ := os.ReadFile("/proc/sys/fs/protected_hardlinks")
	return bytes.HasPrefix(text, []byte("1"))
}

// recheckAccess is recheck for need, made of inode.MayRead and so on.
func (f *fileSystem) recheckAccess(ctx *transport.Request, ino inode.Ino, need uint32) gofuse.Status {
	if !f.copies.Doubted(ino) {
		return gofuse.OK
	}
	return f.recheck(ctx, func(j *permit.Judge) error {
		n := j.Inode(ino)
		if n.Kind == inode.File && need == inode.MayExec && n.Mode&0o111 == 0 { // also for root
			return status.Access
		}
		return j.May(n, need)
	})
}

// recheckSet is recheck for a SETATTR.
func (f *fileSystem) recheckSet(ctx *transport.Request, in *gofuse.SetAttrIn) gofuse.Status {
	ino, set := f.nodes.Ino(in.NodeId), setAttr(in)
	switch {
	case set.Valid&^wire.SetKill == 0, set.Valid&wire.SetSize != 0 && in.Valid&gofuse.FATTR_FH != 0: // the open was checked
		return gofuse.OK
	case set.Valid&wire.SetSize != 0:
		return f.recheckAccess(ctx, ino, inode.MayWrite)
	case !f.outdated(ctx, ino):
		return gofuse.OK
	}
	return f.recheck(ctx, func(j *permit.Judge) error {
		who := j.Actor
		if set.Valid&wire.SetGid != 0 { // the kernel has checked that, and knows the caller's groups
			who.Groups = append(slices.Clone(who.Groups), set.Gid)
		}
		return who.MaySet(j.Inode(ino), set.Valid, &inode.Attr{Mode: set.Mode, Uid: set.Uid, Gid: set.Gid})
	})
}
