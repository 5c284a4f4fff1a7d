package fuse

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/removers"
	"github.com/varvefs/varve/fuse/internal/retry"
	"github.com/varvefs/varve/fuse/internal/rights"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/wire"
)

// fileSystem answers the kernel. Its methods are called by go-fuse or as hotOps, each
// request in its own goroutine; what a request points to is only valid until
// the method returns.
//
// The cancel channel, which go-fuse closes when the kernel interrupts a request (hotOps
// have none), counts by itself only in SetLkw: Go programs are interrupted all the time, and a program that
// calls stat(2) does not expect EINTR. All other requests end with their
// program (see transport.Calls) or with ctx, which ends with the mount.
type fileSystem struct {
	gofuse.RawFileSystem // ENOSYS for what is not here

	client  *client.Client // behind the gate
	nodes   state.Nodes    // its Root is behind the gate
	gate    gate
	echoes  echoes
	mapping mapping
	dir     string                            // the mount point
	size    atomic.Pointer[wire.StatDirReply] // of the root, as it was told last
	notify  *cache.Invalidator
	dirs    *cache.Dirs   // the Invalidator's
	inodes  *cache.Inodes // the Invalidator's
	store   *state.Store
	conn    *transport.Conn
	aliases *state.Aliases
	open    handles
	replies cache.Replies
	calls   transport.Calls
	tickets state.Tickets
	proofs  proofs
	syncing syncing
	meters  *meters
	log     *slog.Logger
	ctx     context.Context

	numbering statino.Numbering

	replaceable bool  // another process can go on from Config.State
	resumedAt   int64 // by the master's clock; 0: this is the mount's first process

	direct     bool        // all handles go around the page cache
	mapsDirect bool        // the kernel maps files that go around its page cache; set by INIT
	killsIDs   bool        // the kernel does not say when suid and sgid have to go; set by INIT
	probing    atomic.Bool // see probeAbsent
	removers   removers.Table
	retries    retry.Table
	climbers   state.Climbers
	copies     rights.Copies
	barriers   barriers
	failed     failedWrites
}

func (f *fileSystem) String() string { return "varve" }

// Init and OnUnmount are for file systems that mount through go-fuse.
func (f *fileSystem) Init(*gofuse.Server) {}
func (f *fileSystem) OnUnmount()          {}

// Forget drops what is known of the kernel's copy of an inode.
func (f *fileSystem) Forget(nodeid, nlookup uint64) {
	if state.InView(nodeid) {
		f.nodes.Views.Forget(nodeid, nlookup)
	} else {
		f.aliases.Forget(inode.Ino(nodeid), nlookup)
		f.copies.Forget(inode.Ino(nodeid))
		f.mapping.searched.forget(inode.Ino(nodeid))
	}
}

// Lookup answers with the inode of a name. That there is none may be cached,
// too: then it is an answer with node 0.
func (f *fileSystem) Lookup(cancel <-chan struct{}, h *gofuse.InHeader, name string, out *gofuse.EntryOut) (code gofuse.Status) {
	if own := f.notify.OwnCall(h.Pid); own != nil && !self.OpensHandles() {
		return f.lookupOwn(cancel, own, h, out)
	}
	defer f.meters.observe(opLookup, time.Now(), &code)
	if len(name) > inode.NameMax {
		return nameTooLong
	}
	parent := f.nodes.Ino(h.NodeId)
	switch {
	case name == ".", name == "..":
		return f.lookupDot(f.context(cancel, h), h, parent, name, out)
	case f.isProbe(name):
		out.SetEntryTimeout(cache.MaxTTL)
		return gofuse.OK
	}
	ctx := f.context(cancel, h)
	if code = f.permits(ctx, func() wire.Message { return &wire.Lookup{Parent: parent} }); code != gofuse.OK {
		return code
	}
	shared := f.sharesNames(ctx, parent)
	f.dirs.BeginLook(parent)
	n, err := f.lookup(ctx, parent, name)
	substitute := err == nil && n.Attr.Kind == inode.Dir && f.foundDir(ctx, h, &n, name)
	cacheable := f.dirs.EndLook(parent, h) && shared && !isStandIn(h)
	code = abi.StatusOf(err)
	switch {
	case code == gofuse.ENOENT && n.EntryTTL > 0 && cacheable && f.dirs.Absent.Load():
		out.SetEntryTimeout(f.entryTTL(&n))
		return gofuse.OK
	case code != gofuse.OK:
		return code
	}
	f.fillFound(ctx, out, h, &n, cacheable)
	if substitute {
		out.NodeId = f.aliases.NewStandIn(n.Attr.Ino)
	}
	return gofuse.OK
}

// StatFs is df(1): in a directory with a quota it shows what that allows. For umount(8) it first delivers closed files;
// see delivery.go. That is an attempt and no sync: df and umount must end while servers are away.
func (f *fileSystem) StatFs(cancel <-chan struct{}, h *gofuse.InHeader, out *gofuse.StatfsOut) (code gofuse.Status) {
	defer f.meters.observe(opStatFS, time.Now(), &code)
	var last wire.StatDirReply
	if known := f.size.Load(); known != nil {
		last = *known
	}
	defer func() { abi.FillStatfs(out, &last, f.numbering.Narrow) }()
	caller := f.context(cancel, h)
	if h.NodeId == gofuse.FUSE_ROOT_ID && mayUnmount(h) {
		f.client.Deliver(caller)
	}
	ctx, stop := context.WithTimeout(caller, awayPatience)
	defer stop()
	r, err := f.client.StatDir(ctx, f.nodes.Ino(h.NodeId))
	if err != nil && ctx.Err() != context.DeadlineExceeded {
		return abi.StatusOf(err)
	}
	if err == nil {
		last = r
		if h.NodeId == gofuse.FUSE_ROOT_ID {
			f.size.Store(&r)
		}
	}
	return gofuse.OK
}

// context is what the answer to a request is looked for in. It counts the request.
func (f *fileSystem) context(cancel <-chan struct{}, h *gofuse.InHeader) *transport.Request {
	f.count(h)
	f.endAppend(h)
	return f.request(cancel, h)
}

func (f *fileSystem) request(cancel <-chan struct{}, h *gofuse.InHeader) *transport.Request {
	return f.calls.NewRequest(f.ctx, cancel, h, mappedTo(h))
}
