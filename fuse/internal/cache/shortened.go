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

// Refuse says whether a READ from behind the end surely reads ahead, and notes that it is refused. One that a program waits
// for has a single page, or a folio that is left of a refused one.
func (io *PageIO) Refuse() bool {
	o := io.open
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	if io.End-io.Off <= PageSize || slices.ContainsFunc(p.refused, func(f fill) bool { return f.overlaps(io.Span) }) {
		return false
	}
	p.seq++
	p.refused = remember(p.refused, fill{io.Span, p.seq})
	return true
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
