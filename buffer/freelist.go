package buffer

import (
	"cmp"
	"slices"
	"sync"
	"unsafe"
	"weak"
)

// freeList holds the free buffers of a class that is cut from blocks. A sync.Pool would forget single buffers whose
// block others keep alive, until each busy buffer had a block to itself. This list knows a buffer for as long as its
// block exists, and gives out the lowest address first, so that the blocks of a burst fall idle and are collected.
type freeList struct {
	mu   sync.Mutex
	free []freeBuffer // by falling address
	// recent keeps the blocks of the buffers that were last put through a cycle of the collector. Nothing is taken
	// from it for use.
	recent sync.Pool
}

type freeBuffer struct {
	address uintptr
	first   weak.Pointer[byte]
}

// get returns the first byte of a free buffer, nil if there is none.
func (l *freeList) get() (p *byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p == nil && len(l.free) > 0 {
		last := len(l.free) - 1
		p, l.free = l.free[last].first.Value(), l.free[:last]
	}
	l.recent.Get()
	return p
}

// put takes a buffer by its first byte.
func (l *freeList) put(p *byte) {
	b := freeBuffer{uintptr(unsafe.Pointer(p)), weak.Make(p)}
	l.recent.Put(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	at, _ := slices.BinarySearchFunc(l.free, b, func(x, y freeBuffer) int { return cmp.Compare(y.address, x.address) })
	l.free = slices.Insert(l.free, at, b)
}
