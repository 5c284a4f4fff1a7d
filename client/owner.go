package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// nodeOwner is a node as packages fileproto and nameproto see it. Their types Owner describe the methods.
type nodeOwner struct{ *node }

func nodeOf(f *fileproto.Inode) *node { return f.Owner().(nodeOwner).node }

func (n nodeOwner) Lock()   { n.mu.Lock() }
func (n nodeOwner) Unlock() { n.mu.Unlock() }
func (n nodeOwner) Wake()   { n.cond.Broadcast() }

func (n nodeOwner) Wait(done <-chan struct{}, limit time.Duration) {
	n.cond.Wait(&n.mu, done, limit)
}

func (n nodeOwner) Presence() fileproto.Presence {
	return fileproto.Presence{
		Dir:    n.dir != nil,
		Closed: n.life.Opens() == 0 || n.c.finishing(), Paced: n.data != nil && n.data.memory.waiting.Load() > 0,
	}
}

func (n nodeOwner) Observe(fileproto.Event, error) {}

func (n nodeOwner) Start(e *writeback.Effect) { n.data.effect(e) }

func (n nodeOwner) Work(ctx context.Context, w *writeback.Chunk) {
	if n.data.workPromptly(w, withOthers(ctx)) {
		Waits(ctx)
		n.data.work(w)
	}
}

func (n nodeOwner) Notes() int {
	if !n.c.ses.Notes() {
		return 0
	}
	return class.Of(n.attr.Goal).Quorum(wire.NoteReplicas)
}

func (n nodeOwner) Attempt(again bool) uint64 {
	if !again && n.receiving == 0 {
		n.attempt = 0
	}
	return n.attempt
}

func (n nodeOwner) Owes() bool { return n.data.bill.owes() }

func (n nodeOwner) Composing() {
	if n.proto.Async.Setting() {
		n.enqueueSets() // this Commit may overtake the line
	}
}

func (n nodeOwner) Composed(m wire.CommitFile) wire.CommitFile {
	n.data.bill.reportPages(&m)
	return m
}

func (n nodeOwner) Committed() {
	n.data.bill.pagesCommitted()
	n.settle()
}

func (n nodeOwner) Granted(taken, gained inode.Rights) {
	if n.relied(); taken&(inode.W|inode.D) == inode.W|inode.D {
		n.c.async.watch(n.node)
		n.directory().names.Denied = false
	}
	if gained&inode.W == 0 {
		return
	}
	n.fetched = false
	n.recounted()
	if n.data != nil { // other mounts may have written
		n.data.bill.forgetPages()
		n.data.gaveUp, n.data.bill.shared = false, gained&inode.S != 0
	}
}

func (n nodeOwner) Learned(changed bool) {
	n.learned = n.c.now()
	if n.read != 0 {
		n.attr.Atime = max(n.attr.Atime, n.read)
	}
	if changed {
		n.xattrs.clear() // an access list follows the mode, and capabilities go with a change of owner
	}
}

func (n nodeOwner) Recounted() { n.tellAttr() }

func (n nodeOwner) Revoking(it *fileproto.Revocation) {
	if it.Gone&inode.R != 0 {
		n.epoch.revoking()
	}
	n.paged = n.paged && n.caps.Revocations() > 1 || n.hadData || n.dir == nil && !n.known
	switch {
	case n.dir == nil:
	case len(it.Names) > 0:
		n.dir.names.Revoke(it.Names...)
	case it.Gone&inode.D != 0:
		n.voidNames((*dircache.Dir).Suspend)
		n.dir.lost = n.c.now()
	}
}

func (n nodeOwner) Forget() {
	n.epoch.lost()
	n.dropR()
}

func (n nodeOwner) Outdated() {
	n.pages.valid = false
	n.forgetCached()
}

func (n nodeOwner) BeforeFree() {
	if n.data != nil {
		n.reportLeft()
	}
}

func (n nodeOwner) AfterFree() {
	n.first = nil
	n.xattrs.clear()
	n.dropNames()
	if n.data != nil {
		n.data.bill.forgetPages()
		n.settle()
	}
}

func (n nodeOwner) Cutting(size uint64) { n.data.dropCached(size, ^uint64(0)) }

func (n nodeOwner) Resizing(size uint64) { n.resized(size) }

func (n nodeOwner) WasSet(set *wire.SetAttr) {
	if set.Valid&wire.SetSize == 0 {
		return
	}
	n.settle()
	if n.data.ahead = 0; set.Size == 0 {
		n.loss.state = lossReported // nothing is missing any more
	}
}

// CutFailed tells the open Files that the bytes behind the new size are gone, perhaps with the file as long as it was.
// Later ones need to know only if unwritten data may have been dropped.
func (n nodeOwner) CutFailed(err error, dropped bool) {
	earlier := n.loss.state
	n.data.Fail(err)
	if n.proto.Dispatch(); !dropped {
		n.loss.state = earlier
	}
}

func (n nodeOwner) Pin()                               { n.pin() }
func (n nodeOwner) Unpin()                             { n.unpin() }
func (n nodeOwner) Relied()                            { n.relied() }
func (n nodeOwner) Watch()                             { n.c.async.watch(n.node) }
func (n nodeOwner) Confirm(kept inode.Rights)          { n.keepOnly(kept) }
func (n nodeOwner) Seen(a *inode.Attr) nameproto.Entry { return nameproto.Entry(n.seen(a)) }
func (n nodeOwner) AttrTTL() time.Duration             { return n.c.ttl() }
func (n nodeOwner) DropNames()                         { n.dropNames() }
func (n nodeOwner) File() *writeback.File              { return &n.file().File }
func (n nodeOwner) Dirty() bool                        { return n.dirty() }
func (n nodeOwner) Unflushed() bool                    { return n.unflushed() }
func (n nodeOwner) Fsync(ctx context.Context) error    { return n.fsync(ctx, false) }
func (n nodeOwner) UnlinksOne()                        { n.c.prefetch.use(n.ino, prefetch.Unlink) }

func (n nodeOwner) Lend(name string, ino inode.Ino) time.Duration { return n.lend(name, ino) }

func (n nodeOwner) Dir() *nameproto.Dir {
	n.relied()
	return &n.directory().names
}

func (n nodeOwner) LostWrites(ctx context.Context, link bool) error {
	if link {
		return n.firstNameFailure(ctx)
	}
	return n.renameFailure()
}

func (n nodeOwner) Made() {
	if n.data != nil && n.data.Pending() {
		n.c.queue(n.node)
	}
	if n.shut > 0 {
		n.sendSoon()
	}
}

func (n nodeOwner) Moved(dir inode.Ino, requota bool) {
	if n.dir != nil {
		n.dir.parent = dir
	}
	if requota {
		n.recounted()
	}
}

// Refused logs the loss, and has the next fsync of the inode report it.
func (n nodeOwner) Refused(req wire.Message, err error) {
	c := n.c
	c.log.Error("a change that was answered before the master knew of it is lost", "inode", uint64(n.ino), "change", req, "err", err)
	c.met.spoilt.Inc()
	if m, ok := req.(*wire.Make); ok && m.Ino != 0 && status.CodeOf(err) == status.Stale {
		c.async.disown()
	}
	if n.xattrs.clear(); n.data == nil {
		n.first = nil // the refusal has taken R, and nothing else drops the location
		n.keepFailure(err, lossFailsSync)
	}
	n.pin()
	if !c.spawn(func() { c.forgetInKernel(n.node); n.unpin() }) {
		n.unpin()
	}
}
