package posix_test

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// wantForgotten checks that a file whose last write has failed reads as before, here and on another mount.
func wantForgotten(t *testing.T, f *os.File, elsewhere, old string) {
	t.Helper()
	got := make([]byte, len(old))
	_, err := f.ReadAt(got, 0)
	must(t, err)
	if string(got) != old {
		t.Errorf("the descriptor that wrote reads %.20q, want %.20q", got, old)
	}
	wantText(t, f.Name(), old)
	wantText(t, elsewhere, old)
}

// A mount gives up a write when the chunkserver stays unreachable. The kernel has its bytes, and must not go on showing
// them.
func TestLostWriteLeavesThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	// The timeout is long enough that a busy machine does not trip it.
	a, b := c.MountWith(t, rig.MountOptions{Timeout: 5 * time.Second}).Dir, c.Mount(t)
	old := strings.Repeat("old ", 4096)
	write(t, a+"/f", old)
	f := open(t, a+"/f", os.O_RDWR)
	must(t, f.Sync())
	wantText(t, a+"/f", old)

	c.KillServer(0)
	_, err := f.WriteAt([]byte(strings.Repeat("new ", 2048)), 0)
	must(t, err)
	if f.Sync() == nil {
		t.Fatal("fsync succeeds without a chunkserver")
	}
	c.StartServer(0)
	c.AwaitServers(1)
	wantForgotten(t, f, b+"/f", old)
}

// A quota refuses a page that was changed through a mapping. The kernel treats the page as written, but must not go on
// showing it.
func TestRefusedPageLeavesThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := c.Mount(t), c.Mount(t)
	must(t, os.Mkdir(a+"/d", 0o755))
	hole := strings.Repeat("\x00", 16384)
	f := open(t, a+"/d/f", os.O_RDWR|os.O_CREATE)
	must(t, f.Truncate(int64(len(hole))))
	limit := uint64(1)
	args := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"size": &limit}}
	must(t, askMount(open(t, a+"/d", os.O_RDONLY), wire.Tool{What: wire.AskSetQuota}, args, &wire.QuotaInfo{}))
	page, err := unix.Mmap(int(f.Fd()), 0, len(hole), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(page)) }()

	copy(page, "new ")
	if unix.Msync(page, unix.MS_SYNC) == nil {
		t.Fatal("msync succeeds beyond the quota")
	}
	rig.Eventually(t, "the page is dropped, behind the answer", func() bool { return page[0] == 0 })
	wantForgotten(t, f, b+"/d/f", hole)
}

// When the mount refuses a write, the kernel has already copied the bytes into its pages. They must not stay there.
func TestRefusedWriteLeavesThePageCache(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := c.Mount(t), c.Mount(t)
	const size = 64 << 10
	for name, test := range map[string]struct {
		off, n         int64
		cached, stored bool // the pages were read before; a byte was stored through a mapping
	}{
		"whole pages":             {off: 8192, n: 32768},
		"parts of pages":          {off: 100, n: 20000, cached: true},
		"a page that stays held":  {off: 4096, n: 10000},
		"behind the end":          {off: size, n: 8192},
		"a page that was changed": {off: 100, n: 20000, cached: true, stored: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := "/" + name
			must(t, os.Mkdir(a+dir, 0o755))
			old := []byte(strings.Repeat("o", 4096) + strings.Repeat("\x00", size-4096))
			f := open(t, a+dir+"/f", os.O_RDWR|os.O_CREATE)
			_, err := f.Write(old[:4096])
			must(t, errors.Join(err, f.Truncate(size), f.Sync()))
			setLimit := func(bytes uint64) {
				args := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"size": &bytes}}
				must(t, askMount(open(t, a+dir, os.O_RDONLY), wire.Tool{What: wire.AskSetQuota}, args, &wire.QuotaInfo{}))
			}
			setLimit(4096)
			page, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, err)
			defer func() { must(t, unix.Munmap(page)) }()
			if test.cached && !bytes.Equal(page, old) {
				t.Fatal("the mapping has other bytes than the file")
			}
			if test.stored {
				page[0], old[0] = 'x', 'x'
			}

			if _, err := unix.Pwrite(int(f.Fd()), bytes.Repeat([]byte("N"), int(test.n)), test.off); err != unix.EDQUOT {
				t.Fatalf("the write ends with %v", err)
			}
			if !bytes.Equal(page, old) {
				t.Errorf("the mapping has %d refused bytes, and begins with %q", bytes.Count(page, []byte("N")), page[0])
			}
			setLimit(1 << 30)
			must(t, f.Truncate(2*size))
			wantForgotten(t, f, b+dir+"/f", string(old)+strings.Repeat("\x00", size))
		})
	}
}

// Another mount's write makes the kernel write back a dirty page. A quota refuses the page only after the kernel has
// its answer, so fsync must report the error.
func TestPostponedPageFailsFsync(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := c.Mount(t), c.Mount(t)
	lose := func(dir string) (f, second *os.File) {
		must(t, os.Mkdir(a+dir, 0o755))
		write(t, a+dir+"/f", "old")
		f, second = open(t, a+dir+"/f", os.O_RDWR), open(t, a+dir+"/f", os.O_WRONLY)
		must(t, errors.Join(f.Truncate(2<<20), f.Sync()))
		args := wire.QuotaArgs{Of: wire.QuotaOfDir, Hard: map[string]*uint64{"size": new(uint64(4096))}}
		must(t, askMount(open(t, a+dir, os.O_RDONLY), wire.Tool{What: wire.AskSetQuota}, args, &wire.QuotaInfo{}))
		page, err := unix.Mmap(int(f.Fd()), 1<<20, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		copy(page, "new")
		_, err = open(t, b+dir+"/f", os.O_WRONLY).WriteString("O")
		must(t, errors.Join(err, unix.Munmap(page)))
		return f, second
	}
	failsOnce := func(f *os.File) {
		t.Helper()
		if f.Sync() == nil {
			t.Errorf("fsync of %s succeeds", f.Name())
		}
		must(t, f.Sync())
	}
	f, second := lose("/open")
	failsOnce(second)
	failsOnce(f)

	f, second = lose("/closed")
	_, _ = f.Close(), second.Close() // as in a process that ends
	failsOnce(open(t, f.Name(), os.O_WRONLY))
}
