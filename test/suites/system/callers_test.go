package system

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// TestManyReaders: several programs that read pieces of a file at once, from the disks of this host, find
// what was written there, also while another one writes and others are killed.
func TestManyReaders(t *testing.T) {
	c := start(t)
	const size, page = 16 << 20, 4096
	want := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{2}).Read(want)
	name := filepath.Join(c.mnt, "file")
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(want); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	for round := range 2 {
		if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for k := range 16 {
			all.Go(func() {
				rng := rand.New(rand.NewPCG(uint64(round), uint64(k)))
				in, err := os.Open(name)
				if err != nil {
					t.Error(err)
					return
				}
				defer in.Close()
				_ = unix.Fadvise(int(in.Fd()), 0, 0, unix.FADV_RANDOM) // otherwise read-ahead makes few, large reads
				got := make([]byte, page)
				for range 200 {
					off := rng.IntN(size/page) * page
					if k == 0 { // the same bytes once more
						if _, err := f.WriteAt(want[off:off+page], int64(off)); err != nil {
							t.Error(err)
							return
						}
					}
					if _, err := in.ReadAt(got, int64(off)); err != nil || !bytes.Equal(got, want[off:off+page]) {
						t.Errorf("page %d is not what it was: %v", off/page, err)
						return
					}
				}
			})
		}
		all.Go(func() {
			got := make([]byte, 64*page)
			for range 10 {
				cmd := exec.Command("dd", "if="+name, "bs=4k", "iflag=direct", "status=none")
				out, err := cmd.StdoutPipe()
				if err == nil {
					err = cmd.Start()
				}
				if err != nil {
					t.Error(err)
					return
				}
				if _, err := io.ReadFull(out, got); err != nil || !bytes.Equal(got, want[:len(got)]) {
					t.Errorf("a direct read does not bring what was there: %v", err)
				}
				if err := cmd.Process.Kill(); err != nil {
					t.Error(err)
				}
				_ = cmd.Wait() // it was killed
			}
		})
		all.Wait()
	}
}
