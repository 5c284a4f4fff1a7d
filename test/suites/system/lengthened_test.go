package system

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestNoHoleWhereAnotherMountHasAppended: a program reads the page in which the file ended before another mount
// appended to it, and then changes the file at a higher offset. What was appended in that page is still there.
func TestNoHoleWhereAnotherMountHasAppended(t *testing.T) {
	c := start(t)
	other := c.second()
	const was, far = 0x5d02, 0x9000
	appended := bytes.Repeat([]byte("b"), 0x8000)
	write := func(off int64, n int) func(*os.File) error {
		return func(f *os.File) error {
			_, err := f.WriteAt(appended[:n], off)
			return err
		}
	}
	for name, change := range map[string]func(*os.File) error{
		"write":                write(far, 100),
		"write in the page":    write(was+200, 100),
		"write across its end": write(was+200, 9000),
		"allocate":             func(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, far, 100) },
		"allocate in the page": func(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, was+100, 100) },
		"truncate":             func(f *os.File) error { return f.Truncate(0x20000) },
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			here, err := os.Create(filepath.Join(c.mnt, name))
			check(err)
			there, err := os.OpenFile(filepath.Join(other, name), os.O_WRONLY, 0)
			check(err)
			check(write(0, was)(here))
			check(write(was, len(appended))(there))
			_, err = here.ReadAt(make([]byte, 0x2000), 0x3800)
			check(err)
			check(change(here))
			got, err := io.ReadAll(io.NewSectionReader(here, was, int64(len(appended))))
			check(err)
			if !bytes.Equal(got, appended) {
				t.Errorf("%d bytes, %d of them zeros", len(got), bytes.Count(got, []byte{0}))
			}
			check(there.Close())
			check(here.Close())
		})
	}
}
