package posix_test

import (
	"os"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapPage maps one page of a file until the test ends.
func mapPage(t *testing.T, f *os.File, page, protection int) []byte {
	memory, err := unix.Mmap(int(f.Fd()), int64(page*os.Getpagesize()), os.Getpagesize(), protection, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(memory)) })
	return memory
}

func setRecord(kind int16, start, length int64) func(*os.File) error {
	return func(f *os.File) error { return fcntl(f, unix.F_SETLK, record(kind, start, length)) }
}

// What a program has stored into a mapping is on the other mount when it has given up its write lock, also if the
// mapping is read-only by then.
func testMappedUnderLock(t *testing.T, p pair) {
	setFlock := func(how int) func(*os.File) error { return func(f *os.File) error { return flock(f, how) } }
	closeAnother := func(f *os.File) error { return open(t, f.Name(), os.O_RDONLY).Close() }
	for name, way := range map[string]struct{ take, give func(*os.File) error }{
		"fcntl":           {setRecord(unix.F_WRLCK, 0, 0), setRecord(unix.F_UNLCK, 0, 0)},
		"fcntl, a part":   {setRecord(unix.F_WRLCK, 5, 5), setRecord(unix.F_UNLCK, 9, 5)},
		"fcntl downgrade": {setRecord(unix.F_WRLCK, 0, 1), setRecord(unix.F_RDLCK, 0, 1)},
		"fcntl close":     {setRecord(unix.F_WRLCK, 0, 0), closeAnother},
		"flock":           {setFlock(unix.LOCK_EX), setFlock(unix.LOCK_UN)},
		"flock downgrade": {setFlock(unix.LOCK_EX), setFlock(unix.LOCK_SH)},
	} {
		a, b := p.at(name)
		write(t, a, strings.Repeat("\x00", 2*os.Getpagesize()))
		files := []*os.File{open(t, a, os.O_RDWR), open(t, b, os.O_RDWR)}
		var counters [][]byte
		for _, f := range files {
			counters = append(counters, mapPage(t, f, 1, unix.PROT_READ|unix.PROT_WRITE))
		}
		for turn := range byte(4) {
			f := files[turn%2]
			must(t, way.take(f))
			counters[turn%2][0]++
			must(t, unix.Mprotect(counters[turn%2], []int{unix.PROT_READ | unix.PROT_WRITE, unix.PROT_READ}[turn/2]))
			must(t, way.give(f))
			want(t, name+": the counter on the other mount", counters[1-turn%2][0], turn+1)
			must(t, flock(f, unix.LOCK_UN))
			must(t, setRecord(unix.F_UNLCK, 0, 0)(f))
		}
	}
}

// An unlock keeps the cached pages of a file that is not mapped shared, such as SQLite's, or was locked only for
// reading.
func testUnlockKeepsPages(t *testing.T, p pair) {
	for name, way := range map[string]struct {
		sharing int
		lock    int16
	}{
		"private mapping": {unix.MAP_PRIVATE, unix.F_WRLCK},
		"read lock":       {unix.MAP_SHARED, unix.F_RDLCK},
	} {
		a, _ := p.at(name)
		write(t, a, strings.Repeat("x", os.Getpagesize()))
		f := open(t, a, os.O_RDWR)
		memory, err := unix.Mmap(int(f.Fd()), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, way.sharing)
		must(t, err)
		t.Cleanup(func() { must(t, unix.Munmap(memory)) })
		must(t, setRecord(unix.F_WRLCK, 100, 1)(f))
		var cached [1]byte
		for try := 0; try < 10 && cached[0]&1 == 0; try++ { // the kernel may evict a page at any time
			must(t, setRecord(way.lock, 0, 1)(f))
			want(t, "the first byte", memory[0], 'x')
			must(t, setRecord(unix.F_UNLCK, 0, 1)(f))
			_, _, _ = unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&memory[0])), 1, uintptr(unsafe.Pointer(&cached)))
		}
		want(t, name+": the page is cached", cached[0]&1, 1)
	}
}
