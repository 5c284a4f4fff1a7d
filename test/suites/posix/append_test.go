package posix_test

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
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

// The kernel copies a cached append into its page at the size that it knows. A read must not find the record there if
// another mount has appended first.
func testAsyncReadsOfLog(t *testing.T, p pair) {
	const records, size = 120, 16
	a, b := p.at("log")
	write(t, a, "")
	rows, err := calls.Select(`^read/(aio|io_uring)/O_RDWR$`, "")
	must(t, err)
	reader := rows.File(a)
	must(t, reader.OpenAll())
	var writing atomic.Int32
	for w, path := range []string{a, b} {
		f := open(t, path, os.O_WRONLY)
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_APPEND)
		must(t, err)
		writing.Add(1)
		go func() {
			defer writing.Add(-1)
			for i := range records {
				if _, err := fmt.Fprintf(f, "%d %13d\n", w, i); err != nil {
					t.Error(err)
				}
				time.Sleep(4 * time.Millisecond) // ends the mount's time slice
			}
		}()
	}
	seen := map[string]bool{}
	for random := rand.New(rand.NewPCG(1, 1)); writing.Load() > 0; {
		got, failure := reader.Do(rows.Draw(random, calls.Read), calls.Args{N: 2 * records * size, SizeKnown: true})
		seen[string(got.Data)], err = true, cmp.Or(err, failure)
	}
	must(t, cmp.Or(err, reader.Close()))
	log, err := os.ReadFile(b)
	must(t, err)
	want(t, "the reads have seen the log grow", len(seen) > 1, true)
	for text := range seen {
		if !bytes.HasPrefix(log, []byte(text)) {
			t.Fatalf("a read gave\n%s\nand the log is\n%s", text, log)
		}
	}
}

// Each write of a mount makes its kernel discard the sizes in pending answers. Reads and SEEK_END still see every
// append that has returned.
func testFinishedAppends(t *testing.T, p pair) {
	a, b := p.at("log")
	followAppends(t, 40, []string{a, b}, []string{a, a, b, b})
}

// Readers see every append that has returned, when they share the appender's mount and have opened the file first.
func testFollowedAppends(t *testing.T, p pair) {
	a, _ := p.at("log")
	followAppends(t, 500, []string{a}, []string{a, a})
}

func needMappableDirect(t *testing.T) {
	release, err := os.ReadFile("/proc/sys/kernel/osrelease")
	must(t, err)
	var major, minor int
	_, err = fmt.Sscanf(string(release), "%d.%d", &major, &minor)
	if must(t, err); major < 6 || major == 6 && minor < 6 {
		t.Skip("readers go around the page cache from Linux 6.6 on")
	}
}

// A reader that opens a file while it is open for appending bypasses the page cache. Otherwise, if preempted while it
// holds the last page, it would read zeros for the appends of that time.
func testOpenedBesideAppender(t *testing.T, p pair) {
	needMappableDirect(t)
	a, _ := p.at("log")
	write(t, a, "")
	_, err := open(t, a, os.O_WRONLY|os.O_APPEND).WriteString("a record\n")
	must(t, err)
	reader := open(t, a, os.O_RDONLY)
	data, err := io.ReadAll(reader)
	must(t, err)
	want(t, "the log", string(data), "a record\n")
	want(t, "cached pages", hasPage(t, reader), false)
}

// followAppends has each writer append the given number of records, while each reader looks at the end of the file.
func followAppends(t *testing.T, records int, writers, readers []string) {
	record := []byte("a record\n")
	write(t, writers[0], "")
	var writing, reading sync.WaitGroup
	var finished atomic.Int64
	var over atomic.Bool
	for _, path := range readers {
		f, buf := open(t, path, os.O_RDONLY), make([]byte, 1<<16)
		reading.Go(func() {
			for !over.Load() && !t.Failed() {
				least := finished.Load()
				if end, err := f.Seek(0, io.SeekEnd); end < least {
					t.Errorf("SEEK_END gives %d (%v) after appends up to %d", end, err, least)
				}
				least = finished.Load()
				var st unix.Stat_t
				if err := unix.Fstat(int(f.Fd()), &st); st.Size < least {
					t.Errorf("fstat gives %d (%v) after appends up to %d", st.Size, err, least)
				}
				least = finished.Load()
				from := max(least-100, 0)
				n, err := unix.Pread(int(f.Fd()), buf, from)
				if err != nil || from+int64(n) < least || bytes.IndexByte(buf[:n], 0) >= 0 {
					t.Errorf("a read at %d gives %q (%v) after appends up to %d", from, buf[:max(n, 0)], err, least)
				}
			}
		})
	}
	for _, path := range writers {
		f := open(t, path, os.O_WRONLY|os.O_APPEND)
		writing.Go(func() {
			for range records {
				if _, err := f.Write(record); err != nil {
					t.Error(err)
				}
				finished.Add(int64(len(record)))
				time.Sleep(20 * time.Microsecond) // lets the other goroutines take a turn
			}
		})
	}
	writing.Wait()
	over.Store(true)
	reading.Wait()
}

// The file grows without a revocation, so the kernel keeps the size from the open. A write beyond that old size must
// not clear the appended bytes in its page.
func testOpenedBesideWriter(t *testing.T, p pair) {
	a, b := p.at("log")
	writer, got := open(t, a, os.O_WRONLY|os.O_CREATE), make([]byte, 2)
	_, err := writer.WriteString("a")
	must(t, err)
	f := open(t, b, os.O_RDWR)
	_, err = writer.WriteString("b")
	must(t, err)
	_, err = f.ReadAt(got[:1], 0)
	must(t, err)
	_, err = f.WriteAt([]byte("c"), 1<<20)
	must(t, err)
	_, err = f.ReadAt(got, 0)
	must(t, err)
	want(t, "the first bytes", string(got), "ab")
}
