package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// nodeOwner is a node as package fileproto sees it. The methods are described at fileproto.Owner.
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
		Making: n.making, Async: n.early > 0, Setting: n.setting > 0, Dir: n.dir != nil, Open: n.opens > 0,
		Closed: n.opens == 0 || n.c.finishing(), Paced: n.data != nil && n.data.memory.waiting.Load() > 0,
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
	if n.setting > 0 {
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
		n.c.early.watch(n.node)
		n.directory().refused = false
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
	n.orphan = n.attr.Nlink == 0 && !n.inTrash()
	n.limbo = n.limbo && n.orphan
}

func (n nodeOwner) Recounted() { n.tellAttr() }

func (n nodeOwner) Revoking(it *fileproto.Revocation) {
	if it.Gone&inode.R != 0 {
		n.epoch.revoking()
	}
	n.paged = n.paged && n.caps.Revocations() > 1 || n.data != nil || n.dir == nil && !n.known
	switch {
	case n.dir == nil:
	case len(it.Names) > 0:
		n.dir.names.Revoke(it.Names...)
	case it.Gone&inode.D != 0:
		n.dropNames()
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

func (n nodeOwner) Burying() {
	if n.data != nil {
		n.reportLeft()
	}
}

func (n nodeOwner) Buried() {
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

func (n nodeOwner) ReportOpen() bool {
	n.told = n.told || n.opens > 0
	return n.opens > 0
}
