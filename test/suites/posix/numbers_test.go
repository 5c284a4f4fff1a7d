package posix_test

import (
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// listedNumbers returns d_ino of each name, and the highest d_off.
func listedNumbers(t *testing.T, dir string) (numbers map[string]uint64, offset uint64) {
	t.Helper()
	const inoAt, offAt, lengthAt, nameAt = 0, 8, 16, 19 // in a linux_dirent64
	b := make([]byte, 4096)
	n, err := unix.Getdents(int(open(t, dir, os.O_RDONLY).Fd()), b)
	must(t, err)
	numbers = map[string]uint64{}
	for b = b[:n]; len(b) > 0; b = b[binary.NativeEndian.Uint16(b[lengthAt:]):] {
		numbers[unix.ByteSliceToString(b[nameAt:])] = binary.NativeEndian.Uint64(b[inoAt:])
		offset = max(offset, binary.NativeEndian.Uint64(b[offAt:]))
	}
	return numbers, offset
}

func TestInodeNumbers(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	first := c.MountWith(t, rig.MountOptions{})
	// The first mount reserves inode numbers, whose slots then count as used.
	for _, name := range []string{"/a", "/b", "/c"} {
		write(t, first.Dir+name, "")
	}
	first.Stop()
	wide, narrow := c.Mount(t), c.MountWith(t, rig.MountOptions{Options: "inode32"}).Dir
	must(t, os.MkdirAll(wide+"/d/sub", 0o755))
	write(t, wide+"/d/sub/f", "text")
	write(t, wide+"/d/gone", "text")
	must(t, os.Symlink("f", wide+"/d/sub/link"))
	removeFirst := takeSnap(t, wide+"/d", "0")
	takeSnap(t, wide+"/d", "1")
	takeSnap(t, wide+"/d", "2")
	removeFirst()
	must(t, os.Remove(wide+"/d/gone"))
	must(t, open(t, wide+"/d", os.O_RDONLY).Sync())
	want(t, "a number exceeds 32 bits", stat(t, wide+"/d/sub/f").Ino > math.MaxUint32, true)

	credential := c.AddCredential(t, wire.CredentialArgs{Name: "c", Path: new("/d/sub")})
	confined := c.MountWith(t, rig.MountOptions{Credential: credential, Options: "inode32"}).Dir
	_, err := target(t, confined).Paths(t.Context(), inode.Ino(stat(t, confined+"/f").Ino))
	must(t, err)
	_, err = target(t, confined).Paths(t.Context(), inode.Ino(stat(t, narrow+"/a").Ino))
	want(t, "a number outside of the credential's directory is refused", err != nil, true)

	inodes := map[string]inode.Ino{}
	for mnt, bound := range map[string]uint64{wide: 1 << 53, narrow: 1 << 32} {
		seen := map[uint64]string{}
		for _, name := range []string{
			"d", "d/sub", "d/sub/f", "d/sub/link", ".trash/d", ".trash/d/gone", "d/.snapshot", "d/sub/.snapshot",
			"d/.snapshot/1", "d/.snapshot/2", "d/.snapshot/1/sub", "d/.snapshot/2/sub/f", "d/.snapshot/1/sub/link",
		} {
			path := filepath.Join(mnt, name)
			var st unix.Statx_t
			must(t, unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &st))
			if st.Ino >= bound || seen[st.Ino] != "" {
				t.Errorf("%s has the number %#x, as has %q", path, st.Ino, seen[st.Ino])
			}
			seen[st.Ino] = name
			listed, offset := listedNumbers(t, filepath.Dir(path))
			if base := filepath.Base(name); base != inode.SnapDirName && listed[base] != st.Ino || offset > math.MaxInt32 {
				t.Errorf("%s has the number %#x, but is listed with %#x, and offsets up to %d", path, st.Ino, listed[base], offset)
			}
			ino, err := admin.InodeOf(t.Context(), path)
			must(t, err)
			if known, ok := inodes[name]; ok {
				want(t, "the inode of "+name, ino, known)
			}
			inodes[name] = ino
		}
		for _, name := range []string{"d/sub/f", "d/.snapshot/1/sub", "d/.snapshot/2/sub/f"} {
			for _, typed := range []inode.Ino{inode.Ino(stat(t, filepath.Join(mnt, name)).Ino), inodes[name]} {
				found, err := target(t, mnt).Paths(t.Context(), typed)
				must(t, err)
				want(t, "the inode of a typed number", inode.Ino(found.Ino), inodes[name])
			}
		}
	}

	var fs unix.Statfs_t
	must(t, unix.Statfs(narrow, &fs))
	want(t, "statfs fits", fs.Blocks|fs.Files|fs.Ffree <= math.MaxInt32, true)

	jail := newConfinement(t, narrow, "jail")
	want(t, "tools in a chroot", unshared(unix.CLONE_FS, func() error {
		if err := unix.Chroot(jail.dir); err != nil {
			return err
		}
		return jail.check("/", true)
	}), nil)
}
