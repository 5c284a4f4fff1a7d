package cache

import (
	"context"

	"github.com/varvefs/varve/fuse/internal/notify"
)

// When another mount has made a file longer, the kernel goes on with the size that it had until a program reads behind
// it. Meanwhile it may read the page in which that size ends, and gets all of its bytes. If a program then writes further
// behind, newer kernels take what lies between for a hole, and clear that part of the page.
//
// Which size the kernel has is not known here. But it reads nothing behind it, so the page at stake is the highest one that
// it has read since the other mount's turn. That one is dropped.
//
// The kernel also clears the rest of a page when it takes a new size from an answer, a larger one too. A READ may have
// brought later bytes by then. So that page is dropped before the next larger size. And the answer waits for the READs
// at the end: the kernel would wait for their page, and clear it after that drop.
//
// A page that was changed through a mapping would be written with those zeros. So the size is raised before a SETATTR,
// and the page is dropped when the kernel has written it up to its own size.

// lastPage is the highest page that was read. Guarded by Inode.mu.
type lastPage struct {
	doubted bool  // the file may have been changed elsewhere since it was opened
	end     int64 // of the page
	written int64 // the end of the highest write since the other mount's turn
	cached  bool  // it was read since it was last dropped for this reason
}

// filled notes that a READ is about to be answered.
func (l *lastPage) filled(s Span) {
	if end := s.Rounded(PageSize).End; l.doubted && end >= l.end {
		l.end, l.cached = end, true
	}
}

// doubtSize notes that another mount may change the file, and that all pages are about to be dropped.
func (o *Inode) doubtSize() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.last = lastPage{doubted: true}
	o.size.raised = 0
	o.size.doubts++
}

// Outgrown notes that another mount may have lengthened a file since the kernel got its size, before it was opened here.
func (o *Inode) Outgrown() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.last.doubted = true
}

// readsAtEnd returns the READs in work for whose pages the kernel may wait after this size or the one before.
func (o *Inode) readsAtEnd(size int64) (reads []*PageIO) {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.size.answered
	if !o.pages.last.doubted || size <= before {
		return nil
	}
	for _, r := range o.pages.reads {
		if r.Off < size && size < r.End || r.Off < before && before < r.End {
			reads = append(reads, r)
		}
	}
	return reads
}

// uncovered returns the bytes below size that the kernel may have cleared for an earlier answer.
func (o *Inode) uncovered(size int64) (s Span, may bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s = Span{o.size.answered, min(size, o.pages.last.end)}
	return s, 0 < s.Off && s.Off < s.End
}

// answer notes a size that is about to be answered, when what it uncovers has been dropped.
func (o *Inode) answer(size int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.size.answered = size
}

// MayClearStores says whether a size from a SETATTR could make the kernel clear a part of a page, and then write it for
// a store into a mapping. The inode is nil if it is not open.
func (o *Inode) MayClearStores() bool {
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mappable > 0 && o.pages.last.end > 0
}

// access is what the kernel checks permissions by.
type access struct{ mode, uid, gid uint32 }

// newAccess notes those of an answer, and says whether they differ from the last.
func (o *Inode) newAccess(a access) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	before := o.size.access
	o.size.access = a
	return a != before
}

// Cleared returns the page of which the kernel may clear a part when it writes at off.
func (o *Inode) Cleared(off int64) (s Span, may bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := &o.pages.last
	if !l.cached || off <= max(l.end-PageSize, l.written, o.size.raised) {
		return Span{}, false
	}
	l.cached = false
	return Span{l.end - PageSize, l.end}, true
}

// DropCleared starts to drop the page that the kernel has cleared from end on. It precedes CarriedOut of the WRITE.
func (n *Invalidator) DropCleared(o *Inode, end int64) {
	dropped := n.Drop(o, Span{end, end + 1}.Rounded(PageSize))
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.cleared = dropped
}

// awaitCleared returns when the pages are gone that the kernel has cleared below size for a write-back: that size would
// let it write their zeros. It reports whether there were any.
func (n *Invalidator) awaitCleared(o *Inode, size int64, waits func()) bool {
	writes, drop := o.clearing(size)
	if len(writes) == 0 && drop.Done == nil {
		return false
	}
	waits()
	ctx, cancel := context.WithTimeout(context.Background(), Patience) // they may wait for a mount that waits for us
	defer cancel()
	awaitAll(ctx, writes)
	// The page may be held by a call that waits for this one.
	if writes, drop = o.clearing(size); drop.Done != nil && !drop.Await(Patience) || ctx.Err() != nil && len(writes) > 0 {
		n.log.Warn("a store into a mapping may write zeros behind the former end of its file", "inode", o.ino)
	}
	return true
}

// clearing returns the write-backs in work that end inside a page below size, and the drop of DropCleared that is under way.
func (o *Inode) clearing(size int64) (writes []*PageIO, drop notify.Notice) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, w := range o.pages.writes {
		if w.mapped && w.End%PageSize != 0 && w.End < size {
			writes = append(writes, w)
		}
	}
	select {
	case <-o.pages.cleared.Done:
		o.pages.cleared = notify.Notice{}
	default:
	}
	return writes, o.pages.cleared
}
