package cache

// When another mount has made a file longer, the kernel goes on with the size that it had until a program reads behind
// it. Meanwhile it may read the page in which that size ends, and gets all of its bytes. If a program then writes further
// behind, newer kernels take the rest of that page for a hole that begins there, and clear it.
//
// Which size the kernel has is not known here. But it reads nothing behind it, so the page at stake is the highest one that
// it has read since the other mount's turn. That one is dropped.

// lastPage is that page. Guarded by Inode.mu.
type lastPage struct {
	doubted bool  // the file may have been changed elsewhere since it was opened
	end     int64 // of the page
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

// Cleared returns the page of which the kernel may clear a part when it writes at off.
func (o *Inode) Cleared(off int64) (s Span, may bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := &o.pages.last
	if !l.cached || off < l.end {
		return Span{}, false
	}
	l.cached = false
	return Span{l.end - PageSize, l.end}, true
}
