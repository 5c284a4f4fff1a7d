package proc

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMappedShared(t *testing.T) {
	const write = unix.PROT_READ | unix.PROT_WRITE
	for _, how := range [][2]int{{write, unix.MAP_SHARED}, {unix.PROT_READ, unix.MAP_SHARED}, {write, unix.MAP_PRIVATE}} {
		fd, err := unix.MemfdCreate("mapped", unix.MFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		var st unix.Stat_t
		p, err := unix.Mmap(fd, 0, 1, how[0], how[1])
		if err := errors.Join(err, unix.Fstat(fd, &st), unix.Close(fd)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Munmap(p) })
		if got := MappedShared(unix.Minor(st.Dev))[st.Ino]; got != (how[1] == unix.MAP_SHARED) {
			t.Errorf("protection and flags %v: listed is %v", how, got)
		}
	}
}
