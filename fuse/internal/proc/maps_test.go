package proc

import (
	"errors"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMappings(t *testing.T) {
	fd, err := unix.MemfdCreate("mapped", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	page := int64(unix.Getpagesize())
	if err := errors.Join(unix.Ftruncate(fd, 16*page), unix.Fstat(fd, &st)); err != nil {
		t.Fatal(err)
	}
	const write = unix.PROT_READ | unix.PROT_WRITE
	for i, how := range [][2]int{
		{write, unix.MAP_SHARED}, {unix.PROT_READ, unix.MAP_SHARED}, {write, unix.MAP_PRIVATE}, {write, unix.MAP_SHARED},
	} {
		p, err := unix.Mmap(fd, int64(4*i)*page, int(2*page), how[0], how[1])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Munmap(p) })
	}
	want := []Mapping{{st.Ino, 0, 2 * page}, {st.Ino, 4 * page, 6 * page}, {st.Ino, 12 * page, 14 * page}}
	for how, read := range map[string]func(string, uint32) ([]Mapping, error){"text": parseMappings, "ioctl": queryMappings} {
		got, err := read("/proc/self/maps", unix.Minor(st.Dev))
		if errors.Is(err, unix.ENOTTY) {
			continue // before Linux 6.11
		}
		slices.SortFunc(got, func(a, b Mapping) int { return int(a.Off - b.Off) })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("by %s: %v, %v; want %v", how, got, err, want)
		}
	}
}
