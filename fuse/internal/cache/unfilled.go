package cache

import "slices"

// A drop sleeps at a page that the kernel has locked for a request in work. To find that out takes patience and a search
// of /proc. Mostly the mount knows it beforehand: nobody can read the pages of a READ that has yet to fetch, nor the last
// page of a WRITE that has only a part of it, unless an earlier request has filled it. A drop need not wait for those.

// mayFill notes that the pages of s are readable, or will be. mu is held.
func (p *pages) mayFill(s Span) {
	if s.Off < s.End {
		p.seq++
		p.readable = remember(p.readable, fill{s, p.seq})
	}
}

// mayHave says whether a page of s may be readable. mu is held.
func (p *pages) mayHave(s Span) bool {
	return slices.ContainsFunc(p.readable, func(f fill) bool { return f.overlaps(s) })
}

// wholePages are those inside s.
func (s Span) wholePages() Span {
	return Span{(s.Off + PageSize - 1) / PageSize * PageSize, s.End / PageSize * PageSize}
}

// aroundUnfilled returns the parts of s around such pages, if it has any. READs in work must have been told to fetch again.
func (o *Inode) aroundUnfilled(s Span) (parts []Span, some bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	unfilled := slices.DeleteFunc(o.pages.held(), func(h Span) bool { return o.pages.mayHave(h.Rounded(PageSize)) })
	parts, unfilled = s.around(unfilled, PageSize)
	return parts, len(unfilled) > 0
}
