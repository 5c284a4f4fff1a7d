package host

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Trim discards a range of a device. In a file it frees the blocks, which the file system discards, and reserves others.
// See [engine.Trimmer].
func (f *File) Trim(off, n int64) error {
	return f.within(off, n, func(off, n int64) error {
		var st unix.Stat_t
		if err := unix.Fstat(f.fd, &st); err != nil {
			return err
		}
		if st.Mode&unix.S_IFMT == unix.S_IFBLK {
			return discardDevice(f.fd, off, n)
		}
		if !f.discards.Load() {
			mounts, err := os.ReadFile("/proc/self/mountinfo")
			if err != nil {
				return err
			}
			if !discards(string(mounts), uint64(st.Dev)) {
				return errors.ErrUnsupported
			}
			f.discards.Store(true)
		}
		// The first call shows that the space can be reserved again.
		for _, mode := range []uint32{0, unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE, 0} {
			if err := again(func() error { return unix.Fallocate(f.fd, mode, off, n) }); err != nil {
				return err
			}
		}
		return nil
	})
}

func discardDevice(fd int, off, n int64) error {
	span := [2]uint64{uint64(off), uint64(n)}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.BLKDISCARD, uintptr(unsafe.Pointer(&span))); errno != 0 {
		return errno
	}
	return nil
}

// discards reports whether a trim gains anything in the file system with a device number. Without the option discard it
// only splits extents. On btrfs it takes space, since the rest of an extent keeps all of it, and ZFS cannot reserve the
// range again.
func discards(mountinfo string, device uint64) bool {
	number := fmt.Sprintf("%d:%d", unix.Major(device), unix.Minor(device))
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		if mount, fs := strings.Fields(before), strings.Fields(after); len(mount) > 2 && len(fs) > 2 && mount[2] == number {
			return (fs[0] == "ext4" || fs[0] == "xfs") && slices.Contains(strings.Split(fs[2], ","), "discard")
		}
	}
	return false
}
