package cache

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/inode"
)

// The kernel asks for a file's size before SEEK_END, and before a read that reaches behind the size that it has. It
// discards the answer if it has had a notification, another answer or a write in the meantime, or is extending the
// file. Then the call goes by the old size. So the mount raises the kernel's size before it answers. It has no such
// means to lower it (see shortened.go), so it drops no page for an answer that shows a shortened file.
//
// A larger size uncovers the rest of the page in which the old one ended. The mount drops that page first if it may
// lack the bytes of a write in work, or if the kernel may have cleared them (lengthened.go).

// unknownSize is size.likely until the first answer after a takeover, or after an open that had none.
const unknownSize = math.MaxInt64

// size is what the mount knows of the kernel's size of an open file. Inode.mu guards all but raising.
type size struct {
	raising sync.RWMutex // a truncation is answered only when no size from before it is on its way

	likely   int64  // the kernel's size, unless it has discarded the last answer or had a short READ
	raised   int64  // the kernel's size is no smaller; 0 if another mount may have changed the file since
	doubts   uint64 // counts how often another mount may have
	end      int64  // where the kernel was last told that the file ends
	ends     uint64 // counts how often it was told
	bypassed int64  // bytes of the writes in work that do not go to their place in the page cache

	appenders int // handles whose appends go around the page cache

	answered int64  // the size behind which the kernel may have cleared a page: see lengthened.go
	access   access // in the last answer that a check of permissions may have taken
}

// Bypass counts the bytes of a write that the kernel's pages lack until the mount has dropped them.
func (o *Inode) Bypass(bytes int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.bypassed += bytes
}

// Appenders counts the handles whose appends go around the page cache.
func (o *Inode) Appenders(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.appenders += n
}

// HasAppenders says whether there are any. Then no drop makes the page cache safe to read: the kernel takes the last page
// first and the size afterwards, and what was appended in between reads as zeros. The inode is nil if it is not open.
func (o *Inode) HasAppenders() bool {
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size.appenders > 0
}

// Ends notes that a short READ is about to tell the kernel where the file ends.
func (o *Inode) Ends(at int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.tell(at)
	o.pages.last.written = min(o.pages.last.written, at)
}

func (s *size) tell(end int64) {
	s.ends++
	s.end, s.raised = end, min(s.raised, end)
}

// Opened notes the size that the kernel has at an open.
func (o *Inode) Opened(size int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.size.likely == unknownSize {
		o.size.likely = size
	}
}

// MayBeLongerThan says whether the kernel's size may be.
func (o *Inode) MayBeLongerThan(size int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size.likely > size
}

// Extends notes that the kernel's size is about to become no smaller.
func (o *Inode) Extends(to int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.likely, o.pages.last.written = max(o.size.likely, to), max(o.pages.last.written, to)
}

// shortens notes a size that is about to be answered, and says whether the kernel has a larger one.
func (o *Inode) shortens(size int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.size.likely
	o.size.likely, o.pages.last.written = size, min(o.pages.last.written, size)
	return size < before
}

// Resized notes a size that the kernel is about to take in any case, from a SETATTR or an O_TRUNC. The inode is nil if it
// is not open.
func (o *Inode) Resized(to int64) {
	if o != nil {
		o.size.raising.Lock()
		defer o.size.raising.Unlock()
		o.Ends(to)
		o.shortens(to)
	}
}

// Uncover must precede an answer that has a file's size. The inode is nil if it is not open. forRead says that the
// answer serves no check of permissions. After it has dropped a page the kernel discards the answer.
func (n *Invalidator) Uncover(o *Inode, a *inode.Attr, forRead bool, waits func()) (dropped bool) {
	if o == nil {
		return false
	}
	size := int64(a.Size)
	dropped = n.awaitCleared(o, size, waits)
	if lacking := o.lacking(); lacking > 0 && size > 0 {
		waits()
		n.Pages(o, Span{max(size-lacking, 0), size}) // the kernel sends one extending write at a time
		dropped = true
	}
	if reads := o.readsAtEnd(size); len(reads) > 0 {
		waits()
		ctx, cancel := context.WithTimeout(context.Background(), Patience) // they may wait for a mount that waits for us
		awaitAll(ctx, reads)
		cancel()
	}
	urgent := !forRead && o.newAccess(access{a.Mode, a.Uid, a.Gid})
	urgent = o.shortens(size) || urgent
	if s, may := o.uncovered(size); may {
		if urgent {
			return dropped // a drop would make the kernel discard this answer, so the next one does it
		}
		waits()
		n.Pages(o, s)
		dropped = true
	}
	o.answer(size)
	return dropped
}

// lacking is how many bytes the writes in work have that may be missing in pages.
func (o *Inode) lacking() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	if p.cached == 0 && !p.used {
		return 0
	}
	bytes := o.size.bypassed
	if p.stirred() && len(p.fills)+len(p.reads) > 0 {
		for _, w := range p.writes {
			bytes += w.End - w.Off
		}
	}
	return bytes
}

// Raise makes the kernel's size no smaller than the one that was read for q. If stable, no other mount can change
// the file without a revocation. It returns false if a truncation may have overtaken q: the size must be read again.
func (n *Invalidator) Raise(ctx context.Context, q Question, size int64, stable bool) bool {
	o := q.o
	if o == nil {
		return true
	}
	needed, doubted := o.needsRaise(size, stable)
	if !needed {
		return true
	}
	caller.Waits(ctx)
	n.awaitCleared(o, size, func() {})
	if doubted && size >= q.likely {
		n.dropLastPage(ctx, o)
	}
	o.size.raising.RLock()
	defer o.size.raising.RUnlock()
	if q.overtaken(size) {
		return false
	}
	n.sendSize(o, size)
	o.mu.Lock()
	defer o.mu.Unlock()
	if stable && o.size.doubts == q.doubts {
		o.size.raised = max(o.size.raised, size)
	}
	return true
}

// sendSize makes the kernel's size no smaller than size.
func (n *Invalidator) sendSize(o *Inode, size int64) {
	notify.NewNotice(func(by *notify.Sender) {
		if err := notify.WithSize(n.nodes.Node(o.ino), uint64(size), func(b []byte) { _ = n.send(by, b) }); err != nil {
			n.log.Warn("a read may end at an earlier size of its file", "inode", o.ino, "err", err)
		}
	}).Await(heldPatience) // the kernel sets the size before it waits for the last page
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.mayLeave(Span{size - 1, size})
}

// RaiseForWrite precedes the answer to an extending write around the page cache. The writer raises the size only when it
// runs again, and until then the kernel would take it from the answer to a stat. Doing so the kernel clears the rest of
// the last page, perhaps so late that the page has the next append.
func (n *Invalidator) RaiseForWrite(ctx context.Context, o *Inode, end int64) {
	if end%PageSize != 0 && o.PageCached() {
		caller.Waits(ctx)
		n.sendSize(o, end) // not noted in size.raised: an O_TRUNC does not wait for the write
	}
}

// RaiseOnly is Raise without a drop of its own, which may have to wait for the request in work.
func (n *Invalidator) RaiseOnly(ctx context.Context, q Question, size int64, stable bool) {
	q.likely = unknownSize
	n.Raise(ctx, q, size, stable)
}

// needsRaise says whether the kernel's size may be smaller, and whether another mount may be the cause.
func (o *Inode) needsRaise(size int64, stable bool) (needed, doubted bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !stable {
		o.size.raised, o.pages.last.doubted = 0, true
	}
	return size > o.size.raised, o.size.raised == 0 && o.pages.last.doubted
}

// overtaken says whether the kernel was told of an earlier end since q was asked.
func (q Question) overtaken(size int64) bool {
	q.o.mu.Lock()
	defer q.o.mu.Unlock()
	return q.o.size.ends != q.ends && q.o.size.end < size
}

// dropLastPage drops the page that the kernel may clear for a write of which the mount has not heard yet. Such a write
// may be waiting for a page that a request in work holds, so those come first.
func (n *Invalidator) dropLastPage(ctx context.Context, o *Inode) {
	o.mu.Lock()
	inWork := slices.Concat(o.pages.reads, o.pages.writes)
	o.mu.Unlock()
	awaitAll(ctx, inWork)
	o.mu.Lock()
	end := o.pages.last.end
	o.mu.Unlock()
	if end > 0 {
		n.Pages(o, Span{end - PageSize, end})
	}
}
