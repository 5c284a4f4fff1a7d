package cache

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/caller"
)

// When another mount has made a file shorter, the kernel goes on reading by the size that it had: it asks for the
// new one only before a read behind that. It learns of the end from a READ that brings less than was asked for.
// But of the READs that are in work at the same time it believes only the first such answer, and fills the pages
// of all with zeros. If that is one from behind the end, the file seems to reach up to there, and the zeros are read.
//
// So a READ from behind the end is refused if it only reads ahead: no program hears of that, and the kernel asks once more for
// what somebody comes to. Any other is answered after all that lie before it. Those are known if the kernel has sent
// them earlier: a READ keeps the right to read until it is in Inode.pages.
//
// Nor does the kernel believe a READ that a write or a notification has overtaken. So while the kernel's size may be too
// large, a write waits for the READs at the end. And the mount keeps no pages under a shared W, since its own read ends that.

// Refuse says whether a READ from behind the end surely reads ahead. One that a program waits for has a single page, or a
// folio that was left unfilled. But a single page is refused, too, if the READ of an unfilled one before it is yet to come.
func (io *PageIO) Refuse() bool {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	unfilled := o.pages.unfilled
	return !slices.ContainsFunc(unfilled, func(f fill) bool { return f.overlaps(io.Span) }) &&
		(io.End-io.Off > PageSize || slices.ContainsFunc(unfilled, func(f fill) bool { return f.Off < io.Off }))
}

// MayBeShortened says whether another mount may have made the file as short as this, unknown to the kernel.
func (o *Inode) MayBeShortened(size int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size.likely == unknownSize || o.pages.last.doubted && o.size.likely > size
}

// AwaitShortReads returns when the kernel has the answers to the READs that reach behind size. They may wait for a mount
// that waits for us.
func (o *Inode) AwaitShortReads(ctx context.Context, size int64) {
	o.mu.Lock()
	reads := slices.DeleteFunc(slices.Clone(o.pages.reads), func(r *PageIO) bool { return r.End <= size })
	o.mu.Unlock()
	if len(reads) > 0 {
		caller.Waits(ctx)
		limited, cancel := context.WithTimeout(context.Background(), Patience)
		defer cancel()
		awaitAll(limited, reads)
	}
}

// mayLeave notes that pages of s may stay in the cache unfilled. mu is held.
func (p *pages) mayLeave(s Span) {
	p.seq++
	p.unfilled = remember(p.unfilled, fill{s.Rounded(PageSize), p.seq})
}

// DropReadable leaves the kernel nothing of an inode that a revocation would have to drop.
func (n *Invalidator) DropReadable(o *Inode) {
	o.mu.Lock()
	readable := slices.Clone(o.pages.readable)
	o.pages.emptied = true
	o.mu.Unlock()
	for _, f := range readable {
		n.Pages(o, f.Span)
	}
	n.Attr(o.ino)
}

// stillEmpty says whether the kernel has got nothing since DropReadable. It does so once.
func (o *Inode) stillEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	emptied := o.pages.emptied
	o.pages.emptied = false
	return emptied && o.grants.attrs == 0 && len(o.pages.readable) == 0
}

// AwaitEarlier returns when the kernel has the answers to all READs of bytes before those of this one, or ctx ends.
func (io *PageIO) AwaitEarlier(ctx context.Context) {
	for earlier := io.earlier(); earlier != nil; earlier = io.earlier() {
		caller.Waits(ctx)
		select {
		case <-earlier.done:
		case <-ctx.Done():
			return
		}
	}
}

// earlier returns one of them, or nil.
func (io *PageIO) earlier() *PageIO {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.pages.reads, func(r *PageIO) bool { return r.Off < io.Off }); i >= 0 {
		return o.pages.reads[i]
	}
	return nil
}
