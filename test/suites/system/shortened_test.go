package system

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestReadEndsWhereAnotherMountHasCut: the kernel of a mount on which the file is open knows its old size, and reads
// ahead beyond the new end. No program gets a byte from there, or an error.
func TestReadEndsWhereAnotherMountHasCut(t *testing.T) {
	c := start(t)
	other := c.second()
	at := func(off int64, n int) func(*os.File) ([]byte, error) {
		return func(f *os.File) ([]byte, error) {
			b := make([]byte, n)
			n, err := syscall.Pread(int(f.Fd()), b, off)
			return b[:max(n, 0)], err
		}
	}
	for _, s := range []struct {
		name           string
		was, now, from int
		read           func(*os.File) ([]byte, error)
	}{
		{"all at once", 8 << 20, 1_500_100, 0, at(0, 6<<20)},
		{"all at once, to the end of a page", 8 << 20, 1 << 20, 0, at(0, 6<<20)},
		{"one page less", 1<<20 + 4096, 1<<20 - 100, 0, at(0, 1<<20+4096)},
		{"behind the end", 8 << 20, 1000, 1000, at(3<<20, 1<<20)},
		{"made direct, behind the end", 8 << 20, 1000, 1000, func(f *os.File) ([]byte, error) {
			if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_DIRECT); err != nil {
				return nil, err
			}
			return at(3<<20, 1<<20)(f)
		}},
		{"emptied", 8 << 20, 0, 0, at(0, 6<<20)},
		{"piece by piece", 8 << 20, 1_500_100, 0, func(f *os.File) ([]byte, error) { return io.ReadAll(f) }},
		{"after a write to the last page", 1 << 16, 6000, 0, func(f *os.File) ([]byte, error) {
			if _, err := f.WriteAt([]byte("xxx"), 5000); err != nil {
				return nil, err
			}
			return at(0, 16000)(f)
		}},
	} {
		for round := range seeds.Count(2, 5) {
			name := s.name + strconv.Itoa(round)
			old := bytes.Repeat([]byte("x"), s.was)
			if err := os.WriteFile(filepath.Join(c.mnt, name), old, 0o644); err != nil {
				t.Fatal(err)
			}
			f, err := os.OpenFile(filepath.Join(other, name), os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			var got []byte
			if err = os.Truncate(filepath.Join(c.mnt, name), int64(s.now)); err == nil {
				got, err = s.read(f)
			}
			_ = f.Close()
			if want := old[s.from:s.now]; err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s, round %d: %d bytes instead of %d, %v", s.name, round, len(got), len(want), err)
			}
		}
	}
}
