package posix_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
)

// copiers are commands that copy $1 to $2 with all attributes.
var copiers = map[string]string{
	"cp":    `cp -a "$1" "$2"`,
	"rsync": `rsync -aAXH "$1/" "$2/"`,
	"tar":   `mkdir "$2" && tar --xattrs --xattrs-include='*' --acls -C "$1" -cf - . | tar --xattrs --xattrs-include='*' --acls -C "$2" -xpf -`,
}

// TestCopies copies a tree with every kind of file, and compares what another mount sees with a local copy. It does so
// after an undisturbed copy, after a copy while the master is down (which must not wait for it), after a copy during
// which the master was killed, and after kill -9 of the mount.
func TestCopies(t *testing.T) { seeds.Run(t, testCopies) }

func testCopies(t *testing.T, seed uint64) {
	local := t.TempDir()
	source := filepath.Join(local, "source")
	plant(t, rand.New(rand.NewPCG(seed, 0)), source, 1)
	c := rig.Start(t, rig.Options{SessionLease: time.Minute}) // capabilities last while the master is down
	m, other := c.MountWith(t, rig.MountOptions{}), c.Mount(t)
	for name, script := range copiers {
		t.Run(name, func(t *testing.T) {
			process.Need(t, name)
			copyTo := func(dir, to string, meanwhile func()) {
				t.Helper()
				patience, cancel := context.WithTimeout(t.Context(), process.Patience)
				defer cancel()
				cmd := exec.CommandContext(patience, "sh", "-c", script, "sh", source, filepath.Join(dir, to))
				said := &strings.Builder{}
				cmd.Stdout, cmd.Stderr = said, said
				must(t, cmd.Start())
				meanwhile()
				if err := cmd.Wait(); err != nil {
					t.Fatalf("%v: %s", err, said)
				}
			}
			copyTo(local, name, func() {})
			want := describe(t, filepath.Join(local, name), true)
			copyTo(m.Dir, name+"-peace", func() {})
			same(t, "another mount", describe(t, filepath.Join(other, name+"-peace"), true), want)
			alone := filepath.Join(m.Dir, name+"-alone")
			must(t, os.Mkdir(alone, 0o755))
			c.KillMaster()
			copyTo(alone, "copy", func() {})
			c.StartMaster()
			same(t, "without a master", describe(t, filepath.Join(other, name+"-alone", "copy"), true), want)
			copyTo(m.Dir, name+"-failover", func() {
				rig.Eventually(t, "the copy has begun", func() bool { _, err := os.Lstat(filepath.Join(m.Dir, name+"-failover")); return err == nil })
				c.KillMaster()
				c.StartMaster()
			})
			same(t, "after a failover", describe(t, filepath.Join(other, name+"-failover"), true), want)
			copyTo(m.Dir, name+"-killed", func() {})
			m.Kill()
			m.Start()
			// Unsynced bytes may be lost.
			same(t, "after kill -9 of the mount", describe(t, filepath.Join(other, name+"-killed"), false), describe(t, filepath.Join(local, name), false))
		})
	}
}

// plant makes a directory with files of all kinds, which have owners, modes, times, extended attributes and
// access lists.
func plant(t *testing.T, r *rand.Rand, dir string, depth int) {
	t.Helper()
	must(t, os.Mkdir(dir, 0o755))
	for i := range 12 {
		path := filepath.Join(dir, fmt.Sprint("n", i))
		switch kind := r.IntN(10); {
		case kind == 0:
			must(t, os.Symlink(fmt.Sprint("n", i+1), path))
		case kind == 1:
			must(t, unix.Mkfifo(path, 0o644))
		case kind == 2 && i > 0:
			// Linking a directory fails with EPERM, and then a link to that missing name fails, too.
			if err := os.Link(filepath.Join(dir, fmt.Sprint("n", i-1)), path); err != nil && !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.ENOENT) {
				t.Fatal(err)
			}
			continue
		case kind < 5 && depth > 0:
			plant(t, r, path, depth-1)
			continue
		default:
			must(t, os.WriteFile(path, []byte(strings.Repeat("x", r.IntN(9000))), 0o644))
		}
		adorn(t, r, path)
	}
	if r.IntN(2) == 0 {
		must(t, unix.Setxattr(dir, inode.XattrDefault, randomACL(r), 0))
	}
	adorn(t, r, dir)
}

func adorn(t *testing.T, r *rand.Rand, path string) {
	t.Helper()
	st, err := os.Lstat(path)
	must(t, err)
	must(t, os.Lchown(path, r.IntN(3)*1000, r.IntN(3)*1000))
	if st.Mode()&fs.ModeSymlink == 0 {
		mode := uint32(r.IntN(0o1000) | 0o400 | r.IntN(8)<<9)
		if st.IsDir() {
			mode |= 0o700
		}
		must(t, unix.Chmod(path, mode))
		if r.IntN(3) == 0 {
			must(t, unix.Setxattr(path, inode.XattrAccess, randomACL(r), 0))
		}
	}
	if st.Mode().IsRegular() || st.IsDir() {
		for i := range r.IntN(4) {
			must(t, unix.Setxattr(path, fmt.Sprint("user.", i), []byte(strings.Repeat("v", r.IntN(300))), 0))
		}
	}
	if r.IntN(4) == 0 {
		must(t, unix.Lsetxattr(path, "trusted.t", []byte{1, 0, 2}, 0))
	}
	if st.Mode().IsRegular() && r.IntN(4) == 0 { // cap_net_raw+ep
		caps := []byte{1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
		must(t, unix.Setxattr(path, inode.XattrCaps, caps, 0))
	}
	then := unix.NsecToTimespec(time.Date(2001, 2, 3, 4, 5, 6, r.IntN(1e9), time.UTC).UnixNano())
	must(t, unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{then, then}, unix.AT_SYMLINK_NOFOLLOW))
}

func randomACL(r *rand.Rand) []byte {
	return inode.ACL{
		{Tag: inode.ACLUserObj, Perm: 7, ID: inode.ACLNoID}, {Tag: inode.ACLUser, Perm: uint16(r.IntN(8)), ID: uint32(r.IntN(5000))},
		{Tag: inode.ACLGroupObj, Perm: uint16(r.IntN(8)), ID: inode.ACLNoID}, {Tag: inode.ACLGroup, Perm: uint16(r.IntN(8)), ID: 7},
		{Tag: inode.ACLMask, Perm: uint16(r.IntN(8)), ID: inode.ACLNoID}, {Tag: inode.ACLOther, Perm: uint16(r.IntN(8)), ID: inode.ACLNoID},
	}.Encode()
}

// describe returns, for each name below dir, the properties that a copy must keep. Contents count only if bytes is set.
func describe(t *testing.T, dir string, bytes bool) map[string]string {
	t.Helper()
	all, first := map[string]string{}, map[uint64]string{}
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(dir, path)
		var st unix.Stat_t
		must(t, unix.Lstat(path, &st))
		about := fmt.Sprintf("%o %d:%d", st.Mode, st.Uid, st.Gid)
		if !e.IsDir() {
			if first[st.Ino] == "" {
				first[st.Ino] = name
			}
			about += fmt.Sprintf(" links %d as %s", st.Nlink, first[st.Ino])
		}
		if bytes && e.Type().IsRegular() {
			b, err := os.ReadFile(path)
			must(t, err)
			about += " " + string(b[:min(len(b), 3)]) + fmt.Sprint(len(b))
		}
		about += fmt.Sprint(" ", st.Mtim.Sec, ".", st.Mtim.Nsec)
		about += xattrsOf(t, path)
		if e.Type()&fs.ModeSymlink != 0 {
			to, err := os.Readlink(path)
			must(t, err)
			about += " to " + to
		}
		all[name] = about
		return nil
	}))
	return all
}

func xattrsOf(t *testing.T, path string) (about string) {
	t.Helper()
	list, value := make([]byte, 4096), make([]byte, 4096)
	n, err := unix.Llistxattr(path, list)
	must(t, err)
	names := strings.Split(strings.TrimSuffix(string(list[:n]), "\x00"), "\x00")
	slices.Sort(names)
	for _, name := range names {
		if name == "" {
			continue
		}
		n, err := unix.Lgetxattr(path, name, value)
		if err != nil {
			t.Fatalf("%s of %s: %v", name, path, err)
		}
		about += fmt.Sprintf(" %s=%x", name, value[:n])
	}
	return about
}

func same(t *testing.T, when string, got, want map[string]string) {
	t.Helper()
	wrong := 0
	for name, about := range want {
		if got[name] != about && wrong < 5 {
			wrong++
			t.Errorf("%s, %s: got\n%s, want\n%s", when, name, got[name], about)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%s: %d names, want %d", when, len(got), len(want))
	}
}
