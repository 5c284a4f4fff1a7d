package cache

import (
	"bytes"
	"slices"
)

// The kernel copies the bytes of a write(2) into its pages before it sends the WRITE. If the mount refuses that, or a
// part of it, Linux 7.3 keeps the pages as they are, and earlier versions keep them in mappings. So the mount drops
// them before it answers. A page that the kernel holds for the WRITE cannot be read, and goes behind the answer.
//
// If a program has changed such a page through a mapping, the kernel writes it before it drops it, with the refused
// bytes. The mount leaves those out.

// piece is bytes at an offset of a file.
type piece struct {
	off  int64
	data []byte
}

func (p piece) span() Span { return Span{p.off, p.off + int64(len(p.data))} }

// within returns the bytes of p in s, which must overlap it.
func (p piece) within(s Span) piece {
	off, end := max(s.Off, p.off), min(s.End, p.span().End)
	return piece{off, p.data[off-p.off : end-p.off]}
}

// without returns what is left of p if each page loses the bytes of refused that it has. Where a program has stored
// others since, the page keeps them.
func (p piece) without(refused piece) (left []piece) {
	all, from := p.span(), p.off
	if !all.overlaps(refused.span()) {
		return []piece{p}
	}
	both := p.within(refused.span())
	for page := both.off / PageSize * PageSize; page < both.span().End; page += PageSize {
		own := both.within(Span{page, page + PageSize})
		if !bytes.Equal(own.data, refused.within(own.span()).data) {
			continue
		}
		if from < own.off {
			left = append(left, p.within(Span{from, own.off}))
		}
		from = own.span().End
	}
	if from < all.End {
		left = append(left, p.within(Span{from, all.End}))
	}
	return left
}

// unrefused returns what is to be written of pages that were changed through a mapping. mu is held.
func (o *Inode) unrefused(pages piece) []piece {
	list := []piece{pages}
	for _, refused := range o.late.refused {
		var left []piece
		for _, p := range list {
			left = append(left, p.without(*refused)...)
		}
		list = left
	}
	return list
}

// noteRefused keeps the bytes of a WRITE at off, but for the first ones that were written, until forget is called. It
// keeps nothing if no page can be changed through a mapping.
func (o *Inode) noteRefused(off int64, data [][]byte, written uint32) (forget func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.size.Mappable == 0 {
		return func() {}
	}
	refused := &piece{off + int64(written), slices.Concat(data...)[written:]}
	o.late.refused = append(o.late.refused, refused)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.late.refused = slices.DeleteFunc(o.late.refused, func(p *piece) bool { return p == refused })
	}
}

// DropRefused drops the pages of a WRITE through the page cache behind the bytes that were written.
func (n *Invalidator) DropRefused(io *PageIO, data [][]byte, written uint32) {
	forget := io.open.noteRefused(io.Off, data, written)
	io.open.host.Then(n.Pages(io.open, Span{io.Off + int64(written), io.End}), forget)
}
