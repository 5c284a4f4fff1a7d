package buffer

import (
	"runtime"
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
	b := hugePages(make([]byte, n+hugePage)) // the heap gives no such alignment
	for off := size; off+size <= n; off += size {
		l.put(&b[off])
	}
	return b[:size]
}

// hugePages returns the aligned part of a new allocation, a huge page less, and has the kernel back only that.
func hugePages(all []byte) []byte {
	first := uintptr(unsafe.Pointer(&all[0]))
	skip, n := -first&(hugePage-1), uintptr(len(all)-hugePage)
	block := addresses{first + skip, first + skip + n}
	// The heap has touched all of it to clear it.
	addresses{first, block.from}.advise(unix.MADV_DONTNEED)
	addresses{block.to, first + uintptr(len(all))}.advise(unix.MADV_DONTNEED)
	block.advise(unix.MADV_HUGEPAGE)
	// Advice outlasts the block: the kernel would keep filling up whatever the heap puts there next. At worst that is
	// another block, made before the cleanup has run, which then has small pages.
	runtime.AddCleanup(&all[0], func(a addresses) { a.advise(unix.MADV_NOHUGEPAGE) }, block)
	return all[skip : skip+n]
}

// addresses is a range of memory that keeps nothing from the collector.
type addresses struct{ from, to uintptr }

// advise is madvise(2) for the whole pages in the range. What an old kernel refuses does no harm.
func (a addresses) advise(advice uintptr) {
	page := uintptr(unix.Getpagesize())
	if from, to := (a.from+page-1)&^(page-1), a.to&^(page-1); from < to {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, advice)
	}
}
