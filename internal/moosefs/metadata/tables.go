package metadata

import "math/bits"

const pageItems = 4096

// table is an array of any length, whose pages exist once they are written. Pointers into it stay good.
type table[T comparable] struct{ pages []*[pageItems]T }

func (t *table[T]) get(i uint32) (item T) {
	if page := int(i / pageItems); page < len(t.pages) && t.pages[page] != nil {
		return t.pages[page][i%pageItems]
	}
	return item
}

func (t *table[T]) at(i uint32) *T {
	page := int(i / pageItems)
	if page >= len(t.pages) {
		t.pages = append(t.pages, make([]*[pageItems]T, page+1-len(t.pages))...)
	}
	if t.pages[page] == nil {
		t.pages[page] = new([pageItems]T)
	}
	return &t.pages[page][i%pageItems]
}

// arena is a table that is filled from the start.
type arena[T comparable] struct {
	table[T]
	used uint64
}

// full reports whether indexes have wrapped around, so that the contents are wrong.
func (a *arena[T]) full() bool { return a.used >= 1<<32 }

func (a *arena[T]) reserve(n uint32) uint32 {
	a.used += uint64(n)
	return uint32(a.used) - n
}

func (a *arena[T]) add(item T) uint32 {
	i := a.reserve(1)
	*a.at(i) = item
	return i
}

// roomFor rounds up to a power of two.
func roomFor(n uint32) uint32 {
	if n == 0 {
		return 0
	}
	return 1 << bits.Len32(n-1)
}

// text stands for a string in texts. 0 is the empty one.
type text uint32

// texts stores each string once: many inodes have the same ACL.
type texts struct {
	all   arena[string]
	index map[string]text
}

func (t *texts) get(i text) string {
	if i == 0 {
		return ""
	}
	return t.all.get(uint32(i - 1))
}

func (t *texts) put(b []byte) text {
	i, known := t.index[string(b)]
	if known || len(b) == 0 {
		return i
	}
	if t.index == nil {
		t.index = map[string]text{}
	}
	s := string(b)
	t.index[s] = text(t.all.add(s) + 1)
	return t.index[s]
}
