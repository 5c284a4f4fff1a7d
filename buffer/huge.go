package buffer

import (
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Buffers of hugeFrom bytes and more are cut from blocks of the kernel's huge pages.
// A disk is given each page of a buffer by its address: 257 of them for a MiB behind
// its header, which is more than many disks take in one request, or one or two. The
// kernel has to pin, unpin and map as many. Where it has no huge pages, or may not use
// them (transparent_hugepage is never), a block is memory as any other.
const (
	hugePage = 2 << 20
	hugeFrom = 64 << 10
)

// single says that every buffer is memory of its own.
var single atomic.Bool

// Spare makes buffers singly from now on, and without huge pages, or again as above. A process
// that may use little memory cannot afford blocks that one buffer keeps, nor pages that the
// kernel makes whole again after most of them was given back.
func Spare(yes bool) {
	single.Store(yes)
	disable := uintptr(0)
	if yes {
		disable = 1
	}
	_ = unix.Prctl(unix.PR_SET_THP_DISABLE, disable, 0, 0, 0) // an old kernel: as it was
}

// blockFor returns the size of a block for buffers of size bytes: whole pages, of which
// at most an eighth is left over.
func blockFor(size int) int {
	for n := hugePage; ; n += hugePage {
		if n >= size && n%size <= n/8 {
			return n
		}
	}
}

// carve makes a block of buffers of size bytes, and returns one; the others wait in
// the list. Any of them keeps the whole block from the collector.
func carve(l *freeList, size int) []byte {
	n := blockFor(size)
	b := make([]byte, n+hugePage) // the rest is never used: the heap gives no such alignment
	skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (hugePage - 1)
	b = b[skip : skip+n]
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // an old kernel, or one without: no harm
	for off := size; off+size <= n; off += size {
		l.put(&b[off])
	}
	return b[:size]
}
