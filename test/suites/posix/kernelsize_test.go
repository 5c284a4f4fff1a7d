package posix_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// kernelSize returns the file size that the kernel has cached, without a request to the mount.
func kernelSize(t *testing.T, f *os.File) int64 {
	var st unix.Statx_t
	if err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &st); err != nil {
		t.Error(err)
	}
	return int64(st.Size)
}

// beside runs work while each of the other functions is called repeatedly in the background.
func beside(t *testing.T, work func(), others ...func() error) {
	var all sync.WaitGroup
	var over atomic.Bool
	defer all.Wait()
	defer over.Store(true)
	for _, other := range others {
		all.Go(func() {
			for !over.Load() && !t.Failed() {
				if err := other(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	work()
}

func testLockSetsTheSize(t *testing.T, p pair) {
	a, b := openBoth(t, p, "f")
	for _, size := range []int64{100, 9000, 50, 0, 4096} {
		must(t, errors.Join(b.Truncate(size), unix.Flock(int(a.Fd()), unix.LOCK_EX)))
		want(t, "the size after flock", kernelSize(t, a), size)
		must(t, errors.Join(b.Truncate(size+1), unix.FcntlFlock(a.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})))
		want(t, "the size after fcntl", kernelSize(t, a), size+1)
	}
}

// A store into a mapping is kept, also if it changes bytes that another mount has added beyond the old end.
func testStorePastTheOldSize(t *testing.T, p pair) {
	a, b := openBoth(t, p, "f")
	putAt(t, a, 0, 2)
	m := mapFirst(t, a, 4096)
	putAt(t, b, 2, 2)
	m[3]++
	must(t, a.Sync())
	wantText(t, b.Name(), "xxxy")
}

// After fstat the kernel's size is at least the one shown, even if the answers to several programs overtake each other.
func testStatsBesideAppender(t *testing.T, p pair) {
	here, there := p.at("log")
	log := open(t, there, os.O_WRONLY|os.O_CREATE|os.O_APPEND)
	look := func() error {
		f, err := os.Open(here)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		if has := kernelSize(t, f); err == nil && has < info.Size() {
			err = fmt.Errorf("fstat has shown %d bytes, and the kernel has %d", info.Size(), has)
		}
		return errors.Join(err, f.Close())
	}
	beside(t, func() {
		for range 100 {
			must(t, look())
		}
	}, look, look, func() error { _, err := log.WriteString("record\n"); return err })
}

func testRewrittenWhileRead(t *testing.T, p pair) {
	here, there := p.at("f")
	write(t, there, "")
	reader := func(size int) func() error {
		f, buf := open(t, here, os.O_RDONLY), make([]byte, size)
		return func() error {
			n, err := unix.Pread(int(f.Fd()), buf, 0)
			if at := bytes.IndexByte(buf[:max(n, 0)], 0); at >= 0 {
				return fmt.Errorf("zeros at %d of %d bytes", at, n)
			}
			return err
		}
	}
	beside(t, func() {
		for i := range 100 {
			must(t, os.WriteFile(there, bytes.Repeat([]byte("x"), 1+i*3001%9000), 0o644))
		}
	}, reader(100), reader(5000), reader(1<<16))
}

// The kernel puts an append into its page at its own size, if the descriptor has got O_APPEND by fdopen(3).
func testFollowedCachedAppends(t *testing.T, p pair) {
	a, b := p.at("log")
	write(t, a, "first\n")
	var seen [4]bytes.Buffer
	var tails []func() error
	for i, path := range []string{a, a, b, b} {
		f := open(t, path, os.O_RDONLY)
		tails = append(tails, func() error { _, err := seen[i].ReadFrom(f); return err })
	}
	beside(t, func() {
		var writers sync.WaitGroup
		defer writers.Wait()
		for w, path := range []string{a, b} {
			f := open(t, path, os.O_WRONLY)
			_, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_APPEND)
			must(t, err)
			writers.Go(func() {
				for i := range 100 {
					if _, err := fmt.Fprintln(f, "writer", w, "line", i); errors.Join(err, f.Sync()) != nil {
						t.Error("an append has failed: ", err)
					}
				}
			})
		}
	}, tails...)
	for i, tail := range tails {
		must(t, tail())
		wantText(t, a, seen[i].String())
	}
}

// Another mount's chmod takes effect, although the kernel ignores new attributes while a write extends the file.
func testModeBesideWriter(t *testing.T, p pair) {
	a, b := openBoth(t, p, "f")
	beside(t, func() {
		for range 10 {
			for mode, refusal := range map[os.FileMode]error{0o600: unix.EACCES, 0o644: nil} {
				must(t, b.Chmod(mode))
				err := as(1000, 1000, func() error { return unix.Faccessat2(unix.AT_FDCWD, a.Name(), unix.R_OK, unix.AT_EACCESS) })
				want(t, "access under "+mode.String(), err, refusal)
			}
		}
	}, func() error { _, err := a.WriteString("record\n"); return err })
}

// An asynchronous read of a direct handle ends at the kernel's size, and sends no request.
func testDirectReaderFollows(t *testing.T, p pair) {
	needMappableDirect(t)
	here, there := p.at("f")
	b := open(t, there, os.O_WRONLY|os.O_CREATE)
	a := open(t, here, os.O_RDONLY|unix.O_DIRECT)
	putAt(t, b, 0, 4096)
	rig.Eventually(t, "the kernel has the size", func() bool { return kernelSize(t, a) == 4096 })
}

// hasPage reports whether a page of the file is in the page cache.
func hasPage(t *testing.T, f *os.File) bool {
	var pages unix.Cachestat_t
	if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil {
		t.Skipf("cachestat: %v", err)
	}
	return pages.Cache > 0
}

// An append leaves a reader's cached last page alone: to drop the page, it would have to wait for the reader.
func testAppenderBesideReader(t *testing.T, p pair) {
	a, _ := p.at("log")
	write(t, a, "first\n")
	reader := open(t, a, os.O_RDONLY)
	readOnce(t, reader, 0, 100)
	_, err := open(t, a, os.O_WRONLY|os.O_APPEND).WriteString("second\n")
	must(t, err)
	want(t, "the page stays", hasPage(t, reader), true)
	want(t, "the log", string(readOnce(t, reader, 0, 100)), "first\nsecond\n")
}

func TestBypassOfThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	caches := func(path string) bool {
		f := open(t, path, os.O_RDWR|os.O_CREATE)
		putAt(t, f, 0, 8192)
		_, err := io.ReadAll(f)
		must(t, err)
		return hasPage(t, f)
	}
	for options, cached := range map[string]bool{"direct_io": false, "mfscachemode=Direct": false, "mfscachemode=AUTO": true} {
		dir := c.MountWith(t, rig.MountOptions{Options: options}).Dir
		want(t, "pages with "+options, caches(dir+"/"+options), cached)
		flagged := dir + "/flagged " + options
		write(t, flagged, "")
		_, err := target(t, flagged).Set(t.Context(), wire.TreeArgs{Flags: &wire.FlagChange{Set: inode.NoDataCache}}, nil)
		must(t, err)
		want(t, "pages with nodatacache", caches(flagged), false)
	}
}
