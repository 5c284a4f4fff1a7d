package fuse

import (
	"errors"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// make makes an inode of any kind but an open file.
func (f *fileSystem) make(cancel <-chan struct{}, h *gofuse.InHeader, m wire.Make, out *gofuse.EntryOut) (code gofuse.Status) {
	defer f.meters.observe(opMake, time.Now(), &code)
	if len(m.Name) > inode.NameMax {
		return nameTooLong
	}
	m.Parent = f.nodes.Ino(h.NodeId)
	m.Uid, m.Gid = h.Uid, h.Gid
	ctx := f.context(cancel, h)
	if code = f.permitsMake(ctx, &m); code != gofuse.OK {
		return code
	}
	shared := f.sharesNames(ctx, m.Parent)
	f.dirs.BeginChange(m.Parent)
	n, err := f.client.Make(ctx, m)
	cacheable := f.dirs.EndChange(m.Parent, h) && shared
	if ctx.Killed() {
		f.notify.Forget(0, state.EntryName{Dir: m.Parent, Name: m.Name})
	}
	if err != nil {
		return abi.StatusOf(err)
	}
	substitute := m.What == inode.Dir && f.foundDir(ctx, h, &n, m.Name)
	f.removers.Named(h.Pid, m.Parent)
	if f.fillEntry(out, h, &n, cacheable); substitute {
		out.NodeId = f.aliases.NewStandIn(n.Attr.Ino)
	}
	return gofuse.OK
}

// Mknod makes a file, a device, a FIFO or a socket.
func (f *fileSystem) Mknod(cancel <-chan struct{}, in *gofuse.MknodIn, name string, out *gofuse.EntryOut) gofuse.Status {
	return f.make(cancel, &in.InHeader, wire.Make{
		Name: name, What: inode.KindOf(in.Mode), Mode: in.Mode & 0o7777, Umask: in.Umask, Rdev: in.Rdev,
	}, out)
}

// Mkdir makes a directory.
func (f *fileSystem) Mkdir(cancel <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	return f.make(cancel, &in.InHeader, wire.Make{
		Name: name, What: inode.Dir, Mode: in.Mode & 0o7777, Umask: in.Umask,
	}, out)
}

// Symlink makes a symbolic link.
func (f *fileSystem) Symlink(cancel <-chan struct{}, h *gofuse.InHeader, target, name string, out *gofuse.EntryOut) gofuse.Status {
	if len(target) > inode.TargetMax {
		return nameTooLong
	}
	return f.make(cancel, h, wire.Make{Name: name, What: inode.Symlink, Mode: 0o777, Target: target}, out)
}

// Readlink reads a symbolic link. The kernel keeps the answer: it never changes.
func (f *fileSystem) Readlink(cancel <-chan struct{}, h *gofuse.InHeader) (target []byte, code gofuse.Status) {
	defer f.meters.observe(opReadlink, time.Now(), &code)
	target, err := f.client.Readlink(f.context(cancel, h), f.nodes.Ino(h.NodeId))
	return target, abi.StatusOfInode(err)
}

// Link gives an inode one more name.
func (f *fileSystem) Link(cancel <-chan struct{}, in *gofuse.LinkIn, name string, out *gofuse.EntryOut) (code gofuse.Status) {
	defer f.meters.observe(opLink, time.Now(), &code)
	if len(name) > inode.NameMax {
		return nameTooLong
	}
	parent := f.nodes.Ino(in.NodeId)
	ctx, ino := f.context(cancel, &in.InHeader), f.nodes.Ino(in.Oldnodeid)
	code = f.permitsChange(ctx, func() wire.Message { return &wire.Link{Ino: ino, Parent: parent} })
	if code != gofuse.OK {
		return code
	}
	f.writeStores(ctx, ino)
	shared := f.sharesNames(ctx, parent)
	f.dirs.BeginChange(parent)
	n, err := f.client.Link(ctx, ino, parent, name)
	cacheable := f.dirs.EndChange(parent, &in.InHeader) && shared
	if ctx.Killed() {
		f.notify.Forget(ino, state.EntryName{Dir: parent, Name: name})
	}
	if errors.Is(err, status.CrossDevice) && !state.InTrash(in.Oldnodeid) && f.inTrash(ctx, ino) {
		return gofuse.ENOENT
	}
	if err != nil {
		return abi.StatusOf(err)
	}
	f.removers.Named(in.Pid, parent)
	f.fillEntry(out, &in.InHeader, &n, cacheable)
	return gofuse.OK
}

// Unlink takes a name away, Rmdir that of an empty directory.
func (f *fileSystem) Unlink(cancel <-chan struct{}, h *gofuse.InHeader, name string) gofuse.Status {
	return f.remove(cancel, h, name, false)
}

func (f *fileSystem) Rmdir(cancel <-chan struct{}, h *gofuse.InHeader, name string) gofuse.Status {
	return f.remove(cancel, h, name, true)
}

func (f *fileSystem) remove(cancel <-chan struct{}, h *gofuse.InHeader, name string, dir bool) (code gofuse.Status) {
	defer f.meters.observe(opRemove, time.Now(), &code)
	if len(name) > inode.NameMax {
		return nameTooLong
	}
	parent := f.nodes.Ino(h.NodeId)
	ctx := f.context(cancel, h)
	code = f.permitsChange(ctx, func() wire.Message { return &wire.Remove{Parent: parent, Name: name} })
	if code != gofuse.OK {
		return code
	}
	f.dirs.BeginChange(parent)
	defer f.dirs.EndChange(parent, h)
	by := f.removers.Removing(h.Pid, h.Uid, parent, name)
	code = abi.StatusOf(f.client.RemoveBy(ctx, parent, name, dir, &by))
	if ctx.Killed() {
		f.notify.Forget(0, state.EntryName{Dir: parent, Name: name})
	}
	return code
}

// Rename moves a name, with the flags of renameat2(2).
func (f *fileSystem) Rename(cancel <-chan struct{}, in *gofuse.RenameIn, name, newName string) (code gofuse.Status) {
	defer f.meters.observe(opRename, time.Now(), &code)
	if len(name) > inode.NameMax || len(newName) > inode.NameMax {
		return nameTooLong
	}
	if in.Flags&^(wire.RenameNoReplace|wire.RenameExchange|wire.RenameWhiteout) != 0 {
		return gofuse.Status(unix.EINVAL)
	}
	from, to := state.EntryName{Dir: f.nodes.Ino(in.NodeId), Name: name}, state.EntryName{Dir: f.nodes.Ino(in.Newdir), Name: newName}
	ctx := f.context(cancel, &in.InHeader)
	code = f.permitsChange(ctx, func() wire.Message {
		by := &wire.Remover{Uid: in.Uid, Gid: in.Gid}
		return &wire.Rename{Parent: from.Dir, Name: name, NewParent: to.Dir, NewName: newName, Flags: in.Flags, By: by}
	})
	if code != gofuse.OK {
		return code
	}
	exchange := in.Flags&wire.RenameExchange != 0
	f.writeStoresByName(ctx, from)
	if exchange {
		f.writeStoresByName(ctx, to)
	}
	hides := from.Dir != to.Dir && f.sharesNames(ctx, from.Dir) != f.sharesNames(ctx, to.Dir)
	r := f.notify.BeginRename(f.client, from, to, exchange)
	standIn := isStandIn(&in.InHeader) || state.StandsIn(in.Newdir)
	by := f.removers.Renaming(in.Pid, in.Uid)
	by.Gid = in.Gid
	if code = abi.StatusOf(f.client.RenameBy(ctx, from.Dir, name, to.Dir, newName, in.Flags, &by)); code == gofuse.OK {
		f.removers.Named(in.Pid, to.Dir)
		f.aliases.Renamed(from, to, exchange, standIn)
	}
	if hides { // the kernel moves a name with its TTL
		f.notify.Entry(to.Dir, to.Name)
		f.notify.Entry(from.Dir, from.Name)
	}
	r.End(&in.InHeader, code == gofuse.OK)
	// In these cases the kernel does not change the dentries that it keeps.
	if ctx.Killed() || standIn {
		f.notify.Forget(0, from, to)
	}
	return code
}
