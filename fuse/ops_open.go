package fuse

import (
	"cmp"
	"errors"
	"math"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const errStale = gofuse.Status(unix.ESTALE)

// Open opens a file that exists.
func (f *fileSystem) Open(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) (code gofuse.Status) {
	defer f.meters.observe(opOpen, time.Now(), &code)
	ino, flags := f.nodes.Ino(in.NodeId), in.Flags
	ctx := f.context(cancel, &in.InHeader)
	if code = cmp.Or(f.permitsOpen(ctx, in), f.permitsExec(ctx, ino, flags)); code != gofuse.OK {
		return code
	}
	if flags&unix.O_TRUNC != 0 {
		f.writeMapped(ctx, ino) // the kernel does not keep them from coming afterwards
	}
	reach := f.use
	if flags&(unix.O_TRUNC|unix.O_ACCMODE) != unix.O_RDONLY {
		reach = f.change
	}
	var file *client.File
	err := reach(ctx, in.NodeId, func() (err error) {
		file, err = f.openFile(ctx, ino, in)
		return err
	})
	var h *handle
	switch {
	case err != nil:
	case file.WasRemoved() && opensByHandle(ctx, in.Pid):
		_ = file.Close()
		return errStale
	default:
		h = f.opened(ctx, file, &in.InHeader, flags, out)
	}
	if ctx.Killed() {
		if err == nil {
			_ = f.closeHandle(h)
		}
		if flags&unix.O_TRUNC != 0 {
			f.notify.Forget(ino)
		}
		return gofuse.EINTR
	}
	if err != nil {
		return abi.StatusOfInode(err)
	}
	if flags&unix.O_TRUNC != 0 {
		f.wroteBesideTrash(ctx, h.open)
	}
	return gofuse.OK
}

func (f *fileSystem) openFile(ctx *transport.Request, ino inode.Ino, in *gofuse.OpenIn) (*client.File, error) {
	if in.Flags&unix.O_TRUNC == 0 || in.Mode&gofuse.OPEN_KILL_SUIDGID == 0 {
		return f.client.OpenFile(ctx, ino, in.Flags)
	}
	// An unprivileged O_TRUNC takes suid and sgid away; the client's open has no word for it.
	if _, err := f.client.SetAttr(ctx, ino, wire.SetAttr{Valid: wire.SetSize | wire.SetKill}); err != nil {
		return nil, err
	}
	if err := f.killSgid(ctx, ino, &in.InHeader); err != nil {
		return nil, err
	}
	return f.client.OpenFile(ctx, ino, in.Flags&^unix.O_TRUNC)
}

// lately is how long ago a change of size by another mount may be, for the kernel to have missed it in the check of
// permissions that precedes an OPEN.
const lately = time.Minute

// opened puts an open file into the table and tells the kernel how to treat it.
//
// Before Linux 6.6 a handle that goes around the page cache allows no shared mapping. There one that is open for reading
// does so only if the user has asked for it, or would get wrong bytes; otherwise O_DIRECT is the kernel's business.
func (f *fileSystem) opened(ctx *transport.Request, file *client.File, in *gofuse.InHeader, flags uint32, out *gofuse.OpenOut) *handle {
	file.OpenedBy(in.Pid)
	h := f.newHandle(state.Handle{Ino: file.Ino(), File: file.Key(), Request: in.Unique, Flags: flags})
	h.file = file
	within := lately
	if f.store.Mount.MapsAll { // there is no such check
		within = math.MaxInt64
	}
	a, grew, shrank := client.KnownAttr(file, within)
	mayBypass, inTrash := f.mapsDirect || flags&unix.O_ACCMODE == unix.O_WRONLY, state.InTrash(in.NodeId)
	h.Direct = f.direct || a.Extra&inode.NoDataCache != 0 || inTrash && mayBypass
	if !h.Ino.ReadOnly() && (bypassesCache() || !proc.Shows(in.Pid)) { // the kernel's size cannot be kept in step with its pages
		h.Direct = h.Direct || mayBypass || shrank && !h.writable() && !self.OpensHandles()
	}
	first, keep := h.open.Add(&h.Handle, &cache.Opening{
		Attr: f.shown(in, &a), Thread: in.Pid, Grew: grew, Shrank: shrank, BesideWriter: file.BesideWriter(),
		Fresh: file.KeepCache(), MayBypass: mayBypass, Stream: f.mapsDirect && client.ExpectsStream(file),
	})
	if first && f.copies.Doubted(h.Ino) {
		h.open.ForgetSize()
	}
	if h.Direct {
		out.OpenFlags = gofuse.FOPEN_DIRECT_IO
		if flags&unix.O_DIRECT != 0 {
			out.OpenFlags |= gofuse.FOPEN_PARALLEL_DIRECT_WRITES
		}
	}
	switch {
	case inTrash: // the kernel opens another inode, but the file may be restored while it is open
		if first {
			f.notify.Data(h.Ino)
		}
	case !client.MustDropPages(file) && keep:
		out.OpenFlags |= gofuse.FOPEN_KEEP_CACHE
	default:
		f.inodes.Uncached(h.open)
	}
	switch unchecked := f.store.Mount.MapsAll && (grew || shrank); {
	case flags&unix.O_TRUNC != 0: // of a CREATE, or in a mount that an earlier release has made: see protocol
		if !first {
			h.open.ForgetSize()
		}
	case inTrash || in.Opcode != abi.OpOpen || !unchecked && !h.open.MayEndBefore(int64(a.Size)) && !h.open.Overdue():
	case first && !unchecked:
		q := f.inodes.Question(h.Ino, isize.Locked, in)
		_, _ = f.prepare(ctx, &q, client.Node{Attr: a}) // the program's next call meets an error, too
	case flags == 0: // without even O_LARGEFILE: the kernel's own open for chattr(1), which holds the inode's lock
	default:
		f.catchUp(ctx, h.Ino, in)
	}
	out.Fh = f.open.add(h)
	return h
}

// Create makes a file and opens it.
func (f *fileSystem) Create(cancel <-chan struct{}, in *gofuse.CreateIn, name string, out *gofuse.CreateOut) (code gofuse.Status) {
	defer f.meters.observe(opMake, time.Now(), &code)
	if len(name) > inode.NameMax {
		return nameTooLong
	}
	m := f.makeFile(in, name)
	ctx := f.context(cancel, &in.InHeader)
	if code = f.permitsMake(ctx, &m); code != gofuse.OK {
		return code
	}
	shared := f.sharesNames(ctx, m.Parent)
	f.dirs.BeginChange(m.Parent)
	n, file, err := f.client.Create(ctx, m, in.Flags|unix.O_EXCL)
	for errors.Is(err, status.Exists) && in.Flags&unix.O_EXCL == 0 {
		if n, file, err = f.openExisting(ctx, in, m.Parent, name); errors.Is(err, status.NotFound) {
			n, file, err = f.client.Create(ctx, m, in.Flags|unix.O_EXCL)
		}
	}
	cacheable := f.dirs.EndChange(m.Parent, &in.InHeader) && shared
	if ctx.Killed() {
		f.notify.Forget(n.Attr.Ino, state.EntryName{Dir: m.Parent, Name: name})
		if err == nil {
			file.Close()
			err = status.Interrupted
		}
	}
	if err != nil {
		return abi.StatusOf(err)
	}
	f.removers.Created(in.Pid, m.Parent, name, n.Attr.Ino, in.Flags&unix.O_EXCL != 0)
	f.fillEntry(&out.EntryOut, &in.InHeader, &n, cacheable)
	f.opened(ctx, file, &in.InHeader, in.Flags, &out.OpenOut)
	return gofuse.OK
}

// Tmpfile makes and opens a file without a name.
func (f *fileSystem) Tmpfile(cancel <-chan struct{}, in *gofuse.CreateIn, out *gofuse.CreateOut) (code gofuse.Status) {
	defer f.meters.observe(opMake, time.Now(), &code)
	ctx, m := f.context(cancel, &in.InHeader), f.makeFile(in, "")
	if code = f.permitsMake(ctx, &m); code != gofuse.OK {
		return code
	}
	n, file, err := f.client.Create(ctx, m, in.Flags)
	if err != nil {
		return abi.StatusOf(err)
	}
	if ctx.Killed() {
		file.Close()
		return gofuse.EINTR
	}
	f.fillEntry(&out.EntryOut, &in.InHeader, &n, false) // there is no name that could be cached
	f.opened(ctx, file, &in.InHeader, in.Flags, &out.OpenOut)
	return gofuse.OK
}

func (f *fileSystem) makeFile(in *gofuse.CreateIn, name string) wire.Make {
	return wire.Make{
		Parent: f.nodes.Ino(in.NodeId), Name: name, What: inode.File,
		Mode: in.Mode & 0o7777, Umask: in.Umask, Uid: in.Uid, Gid: in.Gid, Open: true,
	}
}

// openExisting opens what another mount has made since the kernel last looked.
// The kernel has checked the right to make the file, not the right to open this
// one. Where that is not beyond doubt the answer is ESTALE: the kernel walks the
// path again, finds the file and checks everything itself. In the second attempt the mount has to judge.
func (f *fileSystem) openExisting(
	ctx *transport.Request, in *gofuse.CreateIn, parent inode.Ino, name string,
) (client.Node, *client.File, error) {
	n, release, err := client.LookupAndHold(ctx, f.client, parent, name)
	if err != nil {
		return client.Node{}, nil, err
	}
	defer release()
	switch {
	case mayOpen(&n.Attr, in.Uid, in.Flags):
	case n.Attr.Kind != inode.File || !f.retries.Repeats(in.Pid):
		return client.Node{}, nil, status.Stale
	case !(&toolQuestion{f: f, ctx: ctx, who: in.Caller}).may(&n.Attr, needToOpen(in.Flags)):
		return client.Node{}, nil, status.Access
	}
	file, err := f.client.OpenFile(ctx, n.Attr.Ino, in.Flags&^unix.O_EXCL)
	if err != nil {
		return client.Node{}, nil, err
	}
	if in.Flags&unix.O_TRUNC != 0 {
		n.Attr.Size, n.AttrTTL = 0, 0
	}
	return n, file, nil
}

// mayOpen says whether uid may surely open a file with these flags.
func mayOpen(a *inode.Attr, uid, flags uint32) bool {
	return a.Kind == inode.File && access.Surely(a, uid, needToOpen(flags))
}

// Flush is close(2) of one descriptor: its process's record locks go, and
// errors of earlier writes are told. A program that is killed is not kept by what it has
// written, which is ours to write, as after a close that did not wait for it.
func (f *fileSystem) Flush(cancel <-chan struct{}, in *gofuse.FlushIn) (code gofuse.Status) {
	defer f.meters.observe(opFlush, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	ctx := f.context(cancel, &in.InHeader)
	ctx.Flush = true
	if h.writable() {
		h.open.Settled(ctx)
		code = abi.StatusOf(f.flushFile(ctx, h))
	}
	if h.file.ReadUnseen() {
		f.notify.Attr(h.Ino)
	}
	if who := (state.Owner{ID: in.LockOwner}); h.open.Locks.Disown(who) {
		f.unlock(transport.Steady{Request: ctx}, h, who)
	}
	h.open.AwaitOwnCalls(ctx, in.Fh, func() { f.calls.AwaitBegun(in.Unique) })
	return code
}

// Release is the end of an open file. Nobody waits for its answer.
func (f *fileSystem) Release(_ <-chan struct{}, in *gofuse.ReleaseIn) {
	code := gofuse.OK
	defer f.meters.observe(opRelease, time.Now(), &code)
	f.calls.AwaitLeft(f.ctx, &in.InHeader)
	h := f.open.file(in.Fh)
	if h == nil {
		return
	}
	left, freed := h.open.Locks.Leftovers(in.Fh)
	for _, who := range left {
		f.unlock(f.context(nil, &in.InHeader), h, who)
	}
	freed()
	h.open.Settled(f.context(nil, &in.InHeader))
	code = abi.StatusOf(f.closeHandle(h))
}
