package posix_test

import (
	"bytes"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel takes appends through its page cache when O_APPEND was set by fcntl(2), and before Linux 6.6 when the file
// can be mapped. It cuts them at the end of a page; no other mount's append may come between the parts.
func testCachedAppenders(t *testing.T, p pair) {
	const records, size = 25, 3001
	a, b := p.at("log")
	write(t, a, "")
	files := []*os.File{open(t, a, os.O_WRONLY), open(t, b, os.O_WRONLY), open(t, b, os.O_RDWR|os.O_APPEND)}
	var all sync.WaitGroup
	for w, f := range files {
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_APPEND)
		must(t, err)
		all.Go(func() {
			for i := range records {
				if _, err := f.Write(bytes.Repeat([]byte{byte(1 + w*records + i)}, size)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	for _, path := range []string{a, b} {
		data, err := os.ReadFile(path)
		must(t, err)
		want(t, "size of "+path, len(data), len(files)*records*size)
		for at := 0; at+size <= len(data); at += size {
			if record := data[at : at+size]; record[0] == 0 || bytes.Count(record, record[:1]) != size {
				t.Fatalf("%s: the record at %d is torn", path, at)
			}
		}
	}
}
