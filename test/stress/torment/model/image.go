package model

import (
	"maps"
)

const pageSize = 4096

// Image is what a file holds. An Image never changes: each change gives a new one, which shares
// with the old one the pages that stay as they are.
type Image struct {
	size  int64
	pages map[int64]*[pageSize]byte // by page number; a missing page holds zeros
}

// Size is the file's size.
func (m Image) Size() int64 { return m.size }

// Read gives n bytes at off, or those that there are before the end.
func (m Image) Read(off, n int64) []byte {
	b := make([]byte, max(0, min(n, m.size-off)))
	eachPage(off, int64(len(b)), func(page, from, at, n int64) {
		if p := m.pages[page]; p != nil {
			copy(b[at:at+n], p[from:])
		}
	})
	return b
}

// Write puts data at off.
func (m Image) Write(off int64, data []byte) Image {
	if len(data) == 0 {
		return m
	}
	m.pages = maps.Clone(m.pages)
	if m.pages == nil {
		m.pages = map[int64]*[pageSize]byte{}
	}
	eachPage(off, int64(len(data)), func(page, from, at, n int64) {
		p := new([pageSize]byte)
		if old := m.pages[page]; old != nil {
			*p = *old
		}
		copy(p[from:], data[at:at+n])
		m.pages[page] = p
	})
	m.size = max(m.size, off+int64(len(data)))
	return m
}

// Zero makes n bytes at off zeros and leaves the size alone.
func (m Image) Zero(off, n int64) Image {
	end, pages := off+n, make(map[int64]*[pageSize]byte, len(m.pages))
	for page, p := range m.pages {
		start := page * pageSize
		from, to := max(off, start), min(end, start+pageSize)
		switch {
		case from >= to:
			pages[page] = p
		case to-from < pageSize:
			q := *p
			clear(q[from-start : to-start])
			pages[page] = &q
		}
	}
	m.pages = pages
	return m
}

// Resize truncates the file to size, or extends it with zeros.
func (m Image) Resize(size int64) Image {
	if size < m.size {
		m = m.Zero(size, m.size-size)
	}
	m.size = size
	return m
}

// eachPage calls f for each part of a page in n bytes at off: the page's number, where in the
// page the part begins, where in the n bytes, and its length.
func eachPage(off, n int64, f func(page, from, at, n int64)) {
	for at := int64(0); at < n; {
		page, from := (off+at)/pageSize, (off+at)%pageSize
		part := min(pageSize-from, n-at)
		f(page, from, at, part)
		at += part
	}
}

// Data finds a byte that is not zero between from and to.
func (m Image) Data(from, to int64) (off int64, found bool) {
	for page, p := range m.pages {
		for i := max(from-page*pageSize, 0); i < min(to-page*pageSize, pageSize); i++ {
			if p[i] != 0 {
				return page*pageSize + i, true
			}
		}
	}
	return 0, false
}
