package posix_test

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
)

// TestReadersThroughConnections: random readers and streams, with the page cache and without, never get a page that is
// older than another mount's last write, also when a chunkserver dies under them.
func TestReadersThroughConnections(t *testing.T) {
	const size, page, rounds = 8 << 20, 4096, 3
	c := rig.Start(t, rig.Options{Servers: 2})
	c.SetGoal(inode.Root, 2)
	writer := open(t, filepath.Join(c.Mount(t), "file"), os.O_WRONLY|os.O_CREATE)
	name := filepath.Join(c.MountWith(t, rig.MountOptions{Options: "noshortcircuit"}).Dir, "file")
	var written atomic.Uint32
	rewrite := func() {
		data := make([]byte, size)
		for at := 0; at < size; at += 8 {
			binary.LittleEndian.PutUint32(data[at:], uint32(at))
			binary.LittleEndian.PutUint32(data[at+4:], written.Load()+1)
		}
		_, err := writer.WriteAt(data, 0)
		must(t, err)
		must(t, writer.Sync())
		written.Add(1)
	}
	rewrite()
	var over atomic.Bool
	var readers sync.WaitGroup
	var pages [6]atomic.Int64
	defer readers.Wait()
	defer over.Store(true)
	for k := range pages {
		f, stream := open(t, name, os.O_RDONLY|k%2*unix.O_DIRECT), k < 2
		n := page
		if stream {
			n = 768 << 10
		} else {
			must(t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM))
		}
		rnd := rand.New(rand.NewPCG(1, uint64(k)))
		readers.Go(func() {
			b := make([]byte, n)
			for off := 0; !over.Load(); pages[k].Add(int64(n / page)) {
				if off = (off + n) % (size / n * n); !stream {
					off = rnd.IntN(size/page) * page
				}
				least := written.Load()
				if _, err := f.ReadAt(b, int64(off)); err != nil {
					t.Error(err)
					return
				}
				for i := 0; i < n; i += page / 2 {
					if at, round := binary.LittleEndian.Uint32(b[i:]), binary.LittleEndian.Uint32(b[i+4:]); int(at) != off+i || round < least {
						t.Errorf("reader %d at %d: the bytes of %d from write %d, after write %d", k, off+i, at, round, least)
						return
					}
				}
			}
		})
	}
	allGoOn := func() {
		for k := range pages {
			from := pages[k].Load()
			rig.Eventually(t, "every reader goes on", func() bool { return t.Failed() || pages[k].Load() > from+100 })
		}
	}
	for range rounds {
		allGoOn()
		rewrite()
	}
	c.KillServer(0)
	allGoOn()
}
