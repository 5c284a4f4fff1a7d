package posix_test

import (
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// testMappedRecords: reading a small record through a mapping makes the kernel request little more than that record.
func testMappedRecords(t *testing.T, p pair) {
	const size, records, most = 64 << 20, 4, 512 << 10
	a, b := p.at("set")
	must(t, open(t, a, os.O_CREATE|os.O_WRONLY).Truncate(size))
	m, err := unix.Mmap(int(open(t, b, os.O_RDONLY).Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(m)
	for i := range records {
		off := (2*i + 1) * size / (2 * records)
		// Touch the mapping in a system call, where a page fault does not block the Go runtime.
		must(t, os.WriteFile(t.TempDir()+"/record", m[off:off+4096], 0o600))
	}
	resident, fetched := make([]byte, size/os.Getpagesize()), 0
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&m[0])), size, uintptr(unsafe.Pointer(&resident[0])))
	for _, page := range resident {
		fetched += int(page&1) * os.Getpagesize()
	}
	if errno != 0 || fetched == 0 || fetched > records*most {
		t.Errorf("%d bytes for %d records; errno %d", fetched, records, errno)
	}
}
