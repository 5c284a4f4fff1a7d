package posix_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel has a size of its own for each file, which another mount's changes do not reach. It discards the size in
// an answer that a notification or a write has overtaken.

func putAt(t *testing.T, f *os.File, off int64, n int) {
	t.Helper()
	_, err := f.WriteAt(bytes.Repeat([]byte("x"), n), off)
	must(t, err)
}

// readOnce reads up to n bytes at off with a single system call.
func readOnce(t *testing.T, f *os.File, off int64, n int) []byte {
	t.Helper()
	b := make([]byte, n)
	n, err := unix.Pread(int(f.Fd()), b, off)
	must(t, err)
	return b[:n]
}

func mapFirst(t *testing.T, f *os.File, n int) []byte {
	t.Helper()
	m, err := unix.Mmap(int(f.Fd()), 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(m)) })
	return m
}

func openBoth(t *testing.T, p pair, name string) (a, b *os.File) {
	here, there := p.at(name)
	a = open(t, here, os.O_RDWR|os.O_CREATE)
	return a, open(t, there, os.O_RDWR)
}

func testShortenedElsewhere(t *testing.T, p pair) {
	const long, short = 8 << 20, 6<<20 + 5
	for how, lengthen := range map[string]func(a, b *os.File) (*os.File, error){
		"write":     func(a, _ *os.File) (*os.File, error) { putAt(t, a, long-1, 1); return a, nil },
		"ftruncate": func(a, _ *os.File) (*os.File, error) { return a, a.Truncate(long) },
		"fallocate": func(a, _ *os.File) (*os.File, error) { return a, unix.Fallocate(int(a.Fd()), 0, long-1, 1) },
		"fchmod":    func(a, b *os.File) (*os.File, error) { return a, errors.Join(b.Truncate(long), a.Chmod(0o600)) },
		"open": func(a, b *os.File) (*os.File, error) {
			err := errors.Join(a.Close(), b.Truncate(long))
			return open(t, a.Name(), os.O_RDONLY), err
		},
	} {
		a, b := openBoth(t, p, how)
		putAt(t, a, 0, 5)
		fstat(t, a)
		a, err := lengthen(a, b)
		must(t, errors.Join(err, b.Truncate(short)))
		readOnce(t, a, 0, 1)
		end, err := a.Seek(0, io.SeekEnd)
		must(t, err)
		want(t, "the end after "+how, end, short)
	}
}

// A read finds the right end of a file that another mount has emptied and both have written since. A mount that only
// writes does not learn of the truncation, and its own read ends its shared capability W.
func testEmptiedAndShared(t *testing.T, p pair) {
	const long, block = 1 << 20, 5000
	source, _ := openBoth(t, p, "source")
	putAt(t, source, 0, block)
	for how, put := range map[string]func(f *os.File, off int64){
		"write": func(f *os.File, off int64) { putAt(t, f, off, block) },
		"copy": func(f *os.File, off int64) {
			_, err := unix.CopyFileRange(int(source.Fd()), new(int64), int(f.Fd()), &off, block, 0)
			must(t, err)
		},
	} {
		for turns := 8; turns <= 11; turns++ {
			a, b := openBoth(t, p, how+string(rune('a'+turns)))
			must(t, errors.Join(a.Truncate(long), b.Truncate(0)))
			for i := range int64(turns) {
				if i%2 == 0 {
					put(a, i*block)
				} else {
					putAt(t, b, i*block, block)
				}
			}
			from := 0
			if turns > 9 { // only the last page
				from = turns * block &^ 4095
			}
			want(t, "the end after "+how, from+len(readOnce(t, a, int64(from), max(4096, long/2-20*from))), turns*block)
		}
	}
}

// Reads stop at the end to which another mount has cut the file, even if writes overtake the read-ahead that finds it.
func testShortenedAndRewritten(t *testing.T, p pair) {
	const long, short, step = 8 << 20, 300_000, 16 << 10
	a, b := openBoth(t, p, "f")
	for range 10 {
		must(t, errors.Join(a.Truncate(long), b.Truncate(short)))
		putAt(t, a, 0, 1)
		end := int64(0)
		for n := step; n == step && end <= short; end += int64(n) {
			if n = len(readOnce(t, a, end, step)); n == step {
				putAt(t, a, end, 1)
			}
		}
		want(t, "the end", end, short)
	}
}

// sendfile and mappings use the size from the last fstat.
func testStatSetsTheSize(t *testing.T, p pair) {
	a, b := openBoth(t, p, "f")
	putAt(t, a, 0, 5)
	fstat(t, a)
	putAt(t, b, 5, 8192)
	readOnce(t, a, 0, 1)
	want(t, "the size", fstat(t, a).Size, 8197)
	n, err := unix.Sendfile(int(open(t, os.DevNull, os.O_WRONLY).Fd()), int(a.Fd()), new(int64(5)), 8192)
	must(t, err)
	want(t, "the bytes sent", n, 8192)
}

// A listing must not give the kernel the old sizes from when the directory was opened.
func testListingKeepsTheSize(t *testing.T, p pair) {
	here, there := p.at("d")
	must(t, os.Mkdir(there, 0o777))
	b := open(t, there+"/f", os.O_RDWR|os.O_CREATE)
	putAt(t, b, 0, 5)
	a, dir := open(t, here+"/f", os.O_RDWR), open(t, here, os.O_RDONLY)
	for range 4 {
		putAt(t, b, 8192, 1)
		putAt(t, a, 0, 4096)
	}
	_, err := dir.Readdirnames(0)
	must(t, err)
	want(t, "the zeros in the first page", bytes.Count(readOnce(t, a, 0, 4096), []byte{0}), 0)
}

// Newer kernels zero the part of a page between their cached size and a write beyond it. That must lose no bytes.
func testWriteInTheLastPage(t *testing.T, p pair) {
	a, b := openBoth(t, p, "f")
	putAt(t, a, 0, 100)
	putAt(t, b, 100, 1000)
	for _, off := range []int64{0, 600} {
		readOnce(t, a, 0, 1)
		putAt(t, a, off, 1)
	}
	want(t, "the zeros", bytes.Count(readOnce(t, a, 100, 100), []byte{0}), 0)
	must(t, a.Truncate(0))
	putAt(t, a, 0, 10)
	putAt(t, a, 20, 10) // the kernel holds that page meanwhile
}

func testMappedBesideWriter(t *testing.T, p pair) {
	here, there := p.at("f")
	b := open(t, there, os.O_RDWR|os.O_CREATE)
	putAt(t, b, 0, 1)
	a := open(t, here, os.O_RDWR|os.O_APPEND)
	m := mapFirst(t, a, 4096)
	putAt(t, b, 1, 1)
	want(t, "the first byte", m[0], 'x')
	must(t, unix.Fallocate(int(a.Fd()), 0, 1<<20, 1))
	fstat(t, a)
	want(t, "the second byte", m[1], 'x')
}

// The kernel writes a page that was changed through a mapping whenever it likes, also after a truncation.
func testStoresAreCutOff(t *testing.T, p pair) {
	const long = 1 << 20
	a, b := openBoth(t, p, "f")
	m := mapFirst(t, a, long)
	for how, empty := range map[string]func() error{
		"another mount": func() error { return b.Truncate(0) },
		"O_TRUNC": func() error {
			written := make(chan error)
			go func() { written <- unix.SyncFileRange(int(a.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) }()
			return errors.Join(os.WriteFile(a.Name(), nil, 0o644), <-written)
		},
	} {
		for range 20 {
			must(t, a.Truncate(long))
			for off := 0; off < long; off += 2 * 4096 {
				m[off] = 1
			}
			must(t, errors.Join(empty(), a.Sync()))
			want(t, "the size after "+how, fstat(t, b).Size, 0)
		}
	}
}

// A new size makes the kernel zero the bytes beyond its old size, also in a dirty page. That must lose no bytes.
func testStoreBesideAppend(t *testing.T, p pair) {
	for how, resize := range map[string]func(*os.File) error{
		"fchmod":    func(f *os.File) error { return f.Chmod(0o600) },
		"ftruncate": func(f *os.File) error { return f.Truncate(8192) },
		"write":     func(f *os.File) error { putAt(t, f, 8192, 1); return nil },
		"fstat":     func(f *os.File) error { _, err := f.Stat(); return err },
		"fallocate": func(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, 8192, 1) },
	} {
		for _, name := range []string{how, "fsync and " + how} {
			a, b := openBoth(t, p, name)
			putAt(t, a, 0, 100)
			m := mapFirst(t, a, 4096)
			putAt(t, b, 100, 1000)
			if m[0] = 'y'; name != how {
				must(t, a.Sync())
			}
			must(t, resize(a))
			m[1] = 'y'
			must(t, a.Sync())
			want(t, "the bytes after "+name, string(readOnce(t, b, 0, 1100)) == "yy"+strings.Repeat("x", 1098), true)
		}
	}
}
