package client

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

const (
	testPage   = 4096
	testBlocks = testPage / 512
)

// TestBlocks: what stat shows of a file's blocks is what was written, here at once and, as the master
// tells them, to other mounts and after the file is closed.
func TestBlocks(t *testing.T) {
	cl := startCluster(t, 2, false)
	a, b := cl.connect(nil), cl.connect(nil)
	page := pattern(testPage, 1)
	cases := []struct {
		name   string
		do     func(f *File)
		here   uint64 // 0: only near what is right
		blocks uint64
	}{
		{"dense", func(f *File) { write(t, f, pattern(10000, 1), 0) }, 20, 20},
		{"one chunk", func(f *File) {
			for i := range int64(200) {
				write(t, f, page, i*10*testPage)
			}
		}, 200 * testBlocks, 200 * testBlocks},
		{"over 2 GiB", func(f *File) {
			truncate(t, a, f.Ino(), 2<<30)
			for i := range int64(200) {
				write(t, f, page, i*(2<<30)/200/testPage*testPage)
			}
		}, 200 * testBlocks, 200 * testBlocks},
		{"written again", func(f *File) {
			truncate(t, a, f.Ino(), 1<<30)
			for range 3 {
				write(t, f, page, 5*chunk.Size)
				if err := f.Sync(bg, false); err != nil {
					t.Fatal(err)
				}
			}
		}, 0, testBlocks},
		{"grown behind its end", func(f *File) {
			write(t, f, []byte("x"), 0)
			write(t, f, []byte("x"), 3*chunk.Size+10*testPage)
		}, 1 + testBlocks, 2 * testBlocks},
		{"made longer", func(f *File) {
			write(t, f, pattern(100, 1), 0)
			truncate(t, a, f.Ino(), 1<<30)
		}, 1, testBlocks},
		{"cut", func(f *File) {
			for i := range int64(10) {
				write(t, f, page, i*2*testPage)
			}
			truncate(t, a, f.Ino(), 10*testPage)
		}, 0, 5 * testBlocks},
		{"only an end", func(f *File) {
			truncate(t, a, f.Ino(), 5000)
			write(t, f, []byte("x"), 5000)
		}, testBlocks, testBlocks},
		{"punched", func(f *File) {
			write(t, f, pattern(100*testPage, 1), 0)
			if err := f.Allocate(bg, AllocPunchHole|AllocKeepSize, 10*testPage, 50*testPage); err != nil {
				t.Fatal(err)
			}
		}, 50 * testBlocks, 50 * testBlocks},
		{"filled up", func(f *File) {
			truncate(t, a, f.Ino(), 40*testPage)
			for i := range int64(40) {
				write(t, f, page, (i*7%40)*testPage)
			}
		}, 40 * testBlocks, 40 * testBlocks},
	}
	for _, tc := range cases {
		f := create(t, a, tc.name)
		tc.do(f)
		if here := attr(t, a, f.Ino()).Blocks; here != tc.here && tc.here != 0 || here == 0 {
			t.Errorf("%s: %d blocks while it is written, not %d", tc.name, here, tc.here)
		}
		_ = f.Close()
		var after uint64
		for end := time.Now().Add(latency.Bound(20 * time.Second)); after != tc.blocks && time.Now().Before(end); time.Sleep(time.Millisecond) {
			after = attr(t, a, f.Ino()).Blocks
		}
		if after != tc.blocks {
			t.Errorf("%s: %d blocks after the close, not %d", tc.name, after, tc.blocks)
		}
		if got := attr(t, b, f.Ino()).Blocks; got != tc.blocks {
			t.Errorf("%s: another mount sees %d blocks, not %d", tc.name, got, tc.blocks)
		}
	}
}

// TestBlocksAfterRestart: the blocks outlive the master, and a cut without W is counted, too.
func TestBlocksAfterRestart(t *testing.T) {
	cl := startCluster(t, 2, false)
	a := cl.connect(nil)
	f := create(t, a, "f")
	for i := range int64(10) {
		write(t, f, pattern(testPage, 1), i*chunk.Size/2)
	}
	_ = f.Close()
	b := cl.connect(nil)
	if got := attr(t, b, f.Ino()).Blocks; got != 10*testBlocks {
		t.Fatalf("%d blocks of 10 pages", got)
	}
	cl.StopMaster()
	cl.StartMaster()
	if got := attr(t, cl.connect(nil), f.Ino()).Blocks; got != 10*testBlocks {
		t.Errorf("%d blocks of 10 pages after a restart", got)
	}
	if _, err := b.SetAttr(bg, f.Ino(), wire.SetAttr{Valid: wire.SetSize, Size: chunk.Size + testPage}); err != nil {
		t.Fatal(err)
	}
	if got := attr(t, a, f.Ino()).Blocks; got != 3*testBlocks {
		t.Errorf("%d blocks of 3 pages that a cut has left", got)
	}
}
