package posix_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/latency"
)

// TestReadersAndDirectWriter: to drop the pages that a direct write has replaced, the mount sleeps in the kernel until
// the READs that hold them are done. These short-circuit READs must complete whichever thread is sleeping.
func TestReadersAndDirectWriter(t *testing.T) {
	const size, page, writes = 8 << 20, 4096, 25
	c := rig.Start(t, rig.Options{Servers: 1})
	mnt := c.Mount(t)
	name := filepath.Join(mnt, "file")
	// If the mount hangs, abort it so that the calls fail.
	stalled := time.AfterFunc(latency.Bound(2*time.Minute), func() { _ = unix.Unmount(mnt, unix.MNT_FORCE) })
	defer stalled.Stop()
	data, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	defer unix.Munmap(data)
	writer := open(t, name, os.O_WRONLY|os.O_CREATE|unix.O_DIRECT)
	rewrite := func() {
		_, err := writer.WriteAt(data, 0)
		must(t, err)
		must(t, writer.Sync())
	}
	rewrite()
	var over atomic.Bool
	var readers sync.WaitGroup
	var reads [6]atomic.Int64
	defer readers.Wait()
	defer over.Store(true)
	for k := range reads {
		f := open(t, name, os.O_RDONLY)
		must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM))
		rnd := rand.New(rand.NewPCG(1, uint64(k)))
		readers.Go(func() {
			for b := make([]byte, page); !over.Load(); reads[k].Add(1) {
				if _, err := f.ReadAt(b, rnd.Int64N(size/page)*page); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range writes {
		for k := range reads {
			reads[k].Store(0)
		}
		for k := range reads {
			rig.Eventually(t, "every reader goes on", func() bool { return reads[k].Load() > 20 })
		}
		rewrite()
	}
}
