package host

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestWhichFileSystemsAreTrimmed(t *testing.T) {
	for fs, want := range map[string]bool{
		"ext4 /dev/sdb rw,discard":        true,
		"xfs /dev/sdb rw,discard,noquota": true,
		"ext4 /dev/sdb rw":                false,
		"ext4 /dev/sdb rw,nodiscard":      false,
		"btrfs /dev/sdb rw,discard":       false,
		"zfs tank rw,xattr":               false,
		"":                                false,
	} {
		mounts := "20 1 8:1 / / rw - ext4 /dev/sda1 rw,discard\n21 20 8:16 / /srv rw shared:2 - " + fs + "\n"
		if got := discards(mounts, unix.Mkdev(8, 16)); got != want {
			t.Errorf("%q: %v", fs, got)
		}
	}
}
