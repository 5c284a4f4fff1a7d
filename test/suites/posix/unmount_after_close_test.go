package posix_test

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// The mount opens a file itself to lower the kernel's size. That must not make an umount fail.
func TestNotBusyAfterClose(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.Mount(t)
	p := pair{m, c.Mount(t)}
	wantIdle := func(after string) {
		t.Helper()
		// MNT_EXPIRE only marks the mount, and its next use clears the mark.
		if err := unix.Unmount(m, unix.MNT_EXPIRE); !errors.Is(err, unix.EAGAIN) {
			t.Fatalf("after %s: %v", after, err)
		}
	}
	const size = 1 << 18
	for name, use := range map[string]func(*os.File) error{
		"read":       func(f *os.File) error { _, err := unix.Read(int(f.Fd()), make([]byte, size/2)); return err },
		"read-ahead": func(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, size, unix.FADV_WILLNEED) },
		"seek":       func(f *os.File) error { _, err := f.Seek(0, io.SeekEnd); return err },
	} {
		for round := range 40 {
			a, b := p.at(name + strconv.Itoa(round))
			write(t, a, strings.Repeat("x", size))
			must(t, os.Truncate(b, size-1)) // drops the pages
			f := open(t, a, os.O_RDWR)
			must(t, os.Truncate(b, 6000))
			must(t, use(f))
			must(t, f.Close())
			wantIdle(name)
			must(t, os.Chmod(b, 0o600))
			must(t, unix.Setxattr(a, "user.x", nil, 0)) // asks for the mode under the inode's lock
			wantIdle("setxattr")
		}
	}
}
