package fuse

import (
	"context"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/permit"
)

// Offsets in a directory: 0 is the start, 1 lies behind ".", 2 behind "..", and
// firstEntry plus its cookie behind any other entry. Cookies stay valid while
// names come and go, so seekdir(3) works at any time.
const (
	behindDot    = 1
	behindDotDot = 2
	firstEntry   = behindDotDot
)

// OpenDir begins to read a directory.
func (f *fileSystem) OpenDir(cancel <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) (code gofuse.Status) {
	if f.notify.OwnCall(in.Pid) != nil { // it only names the mount
		return gofuse.OK
	}
	defer f.meters.observe(opOpen, time.Now(), &code)
	ino := f.nodes.Ino(in.NodeId)
	ctx := f.context(cancel, &in.InHeader)
	if code = f.permitsOpen(ctx, in); code != gofuse.OK {
		return code
	}
	var d *client.Dir
	err := f.use(ctx, in.NodeId, func() (err error) {
		d, err = f.client.OpenDir(ctx, ino)
		return err
	})
	if err != nil {
		return abi.StatusOfInode(err)
	}
	if ctx.Killed() {
		d.Close()
		return gofuse.EINTR
	}
	if f.staleHandle(ctx, ino, in.Pid) {
		_ = d.Close()
		return errStale
	}
	h := f.newHandle(state.Handle{
		Ino: ino, File: d.Key(), Request: in.Unique, Flags: in.Flags, Dir: true, Climbs: f.climbers.Take(in.Pid, ino),
	})
	h.setDir(d)
	out.Fh = f.open.add(h)
	return gofuse.OK
}

// ReadDir lists names.
func (f *fileSystem) ReadDir(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	return f.readDir(cancel, in, (*client.Dir).ReadNames, func(e *client.DirEntry, off uint64) bool {
		return out.AddDirEntry(f.dirent(e, off))
	})
}

// ReadDirPlus lists names with their inodes, as if each had been looked up.
func (f *fileSystem) ReadDirPlus(cancel <-chan struct{}, in *gofuse.ReadIn, out *gofuse.DirEntryList) gofuse.Status {
	ctx, dir := f.request(cancel, &in.InHeader), f.nodes.Ino(in.NodeId)
	// The kernel would let a mapped caller use the names without a lookup, also in a directory that it may only read.
	searches := f.judge(ctx, func(j *permit.Judge) error { return j.May(j.Inode(dir), inode.MayExec) }) == gofuse.OK
	shared := f.sharesNames(ctx, dir)
	f.dirs.BeginLook(dir)
	// Entries are written while the listing goes on, before EndLook can tell
	// whether they may be cached; their TTLs are taken back then.
	var outs []*gofuse.EntryOut
	code := f.readDir(cancel, in, (*client.Dir).Read, func(e *client.DirEntry, off uint64) bool {
		eo := out.AddDirLookupEntry(f.dirent(e, off))
		if eo == nil {
			return false
		}
		// The kernel takes no inodes for "." and "..". It must take no old size for an open file.
		outdated := e.Node.AttrTTL == 0 && f.inodes.Get(e.Node.Attr.Ino) != nil
		if off > behindDotDot && searches && !outdated &&
			(e.Node.Attr.Kind != inode.Dir || f.listDirEntry(&in.InHeader, e.Node.Attr.Ino, e.Name)) {
			f.fillFound(ctx, eo, &in.InHeader, &e.Node, shared)
			outs = append(outs, eo)
		}
		return true
	})
	if !f.dirs.EndLook(dir, &in.InHeader) {
		for _, eo := range outs {
			eo.SetEntryTimeout(0)
		}
	}
	return code
}

func (f *fileSystem) dirent(e *client.DirEntry, off uint64) gofuse.DirEntry {
	return gofuse.DirEntry{
		Name: e.Name,
		Ino:  f.numbering.Of(&e.Node.Attr),
		Mode: e.Node.Attr.Kind.ModeType(),
		Off:  off,
	}
}

// dirReader is a way to read a directory.
type dirReader func(d *client.Dir, ctx context.Context, cookie uint64, each func(client.DirEntry) bool) error

// readDir calls add for each entry behind in.Offset until it returns false.
func (f *fileSystem) readDir(
	cancel <-chan struct{}, in *gofuse.ReadIn, read dirReader, add func(e *client.DirEntry, off uint64) bool,
) (code gofuse.Status) {
	defer f.meters.observe(opReadDir, time.Now(), &code)
	ctx := f.context(cancel, &in.InHeader)
	h := f.open.dir(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	if in.Offset < behindDotDot && h.dir.Parent() == 0 { // an earlier process has opened it
		if err := h.dir.Read(ctx, 0, func(client.DirEntry) bool { return false }); err != nil {
			return abi.StatusOfInode(err)
		}
	}
	if in.Offset < behindDot && !add(f.dot(h, in.NodeId, "."), behindDot) {
		return gofuse.OK
	}
	if in.Offset < behindDotDot && !add(f.dot(h, in.NodeId, ".."), behindDotDot) {
		return gofuse.OK
	}
	var entry client.DirEntry // it escapes, so all share one
	err := read(h.dir, ctx, max(in.Offset, firstEntry)-firstEntry, func(e client.DirEntry) bool {
		entry = e
		return add(&entry, firstEntry+e.Cookie)
	})
	return abi.StatusOfInode(err)
}

// dot makes the entry of the directory itself or of the one above it. What lies
// above the mount's root is none of the reader's business.
func (f *fileSystem) dot(h *handle, node uint64, name string) *client.DirEntry {
	e := &client.DirEntry{Name: name}
	e.Node.Attr.Kind = inode.Dir
	e.Node.Attr.Ino = h.Ino
	if parent := h.dir.Parent(); name == ".." && h.Ino != f.nodes.Root() && parent != 0 {
		e.Node.Attr.Ino = f.nodes.Parent(node, parent)
	}
	if name == "." && h.Climbs {
		e.Name, e.Node.Attr.Ino = inode.SnapDirName, h.Ino.SnapDir()
	}
	return e
}

// ReleaseDir ends the reading of a directory.
func (f *fileSystem) ReleaseDir(in *gofuse.ReleaseIn) {
	f.calls.AwaitLeft(f.ctx, &in.InHeader)
	if h := f.open.get(in.Fh); h != nil && h.Dir {
		_ = f.closeHandle(h)
	}
}

// FsyncDir returns when all changes of names in the directory are durable.
func (f *fileSystem) FsyncDir(cancel <-chan struct{}, in *gofuse.FsyncIn) (code gofuse.Status) {
	defer f.meters.observe(opSync, time.Now(), &code)
	ctx := f.context(cancel, &in.InHeader)
	h := f.open.dir(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	if in.NodeId == gofuse.FUSE_ROOT_ID && in.FsyncFlags&fsyncData == 0 {
		return abi.StatusOf(f.syncRoot(ctx, h.dir))
	}
	return abi.StatusOf(h.dir.Sync(ctx))
}
