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
// Nor does the kernel believe a READ that a write or a notification has overtaken. So where programs write, the read-ahead
// that comes to the new end is refused, too. And since a read ends a shared W, and with it the pages, a mount keeps none
// under a shared W while the kernel's size may be too large.

// Refuse says whether a READ that has brought only n bytes is to be refused, and notes that. It must surely read ahead: one
// that a program waits for has a single page, or a folio that was left unfilled.
func (io *PageIO) Refuse(n int) bool {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	p, several := &o.pages, io.End-io.Off > PageSize
	var refuse bool
	if n == 0 && io.Off > 0 { // the READ of an unfilled page before it is yet to come
		refuse = several || slices.ContainsFunc(p.unfilled, func(f fill) bool { return f.Off < io.Off })
	} else if p.last.doubted && (o.mappable > 0 || p.wrote != 0) {
		refuse = several && io.Off+int64(n) < o.size.likely && o.size.likely != unknownSize
	}
	if !refuse || slices.ContainsFunc(p.unfilled, func(f fill) bool { return f.overlaps(io.Span) }) {
		return false
	}
	p.mayLeave(io.Span)
	return true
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
