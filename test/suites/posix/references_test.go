package posix_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
)

// TestReferencesToRemoved: an inode that only O_PATH refers to behaves as on ext4 when it has lost its last name.
func TestReferencesToRemoved(t *testing.T) {
	for _, trash := range []time.Duration{time.Hour, 0} {
		t.Run(fmt.Sprint("Trash", trash), func(t *testing.T) {
			c := rig.Start(t, rig.Options{Servers: 1, Trash: trash})
			a, b, observer := c.Mount(t), c.Mount(t), c.Client(t)
			tests := map[string]func(*testing.T, observed){
				"Here":      func(t *testing.T, p observed) { testRemovedReferences(t, p, p.a) },
				"Directory": testRemovedDirectory,
				"OpenThere": testRemovedOpenElsewhere,
			}
			if trash > 0 {
				tests["There"] = func(t *testing.T, p observed) { testRemovedReferences(t, p, p.b) }
				tests["Trash"], tests["Mapped"] = testReferenceBesideTrash, testMappedInTrash
			}
			for name, test := range tests {
				t.Run(name, func(t *testing.T) {
					p := observed{pair{filepath.Join(a, name), filepath.Join(b, name)}, observer}
					must(t, os.Mkdir(p.a, 0o777))
					finishes(t, func() { test(t, p) })
				})
			}
		})
	}
}

func viaProc(f *os.File) string { return fmt.Sprint("/proc/self/fd/", f.Fd()) }

func fstat(t *testing.T, f *os.File) (st unix.Stat_t) {
	t.Helper()
	must(t, unix.Fstat(int(f.Fd()), &st))
	return st
}

// observed is two mounts, and a client that sees what the master has freed.
type observed struct {
	pair
	observer *client.Client
}

// awaitReleases returns when the mount of dir has released the removed inodes that nothing refers to.
func (o observed) awaitReleases(t *testing.T, dir string) {
	t.Helper()
	witness := filepath.Join(dir, "witness")
	must(t, os.Mkdir(witness, 0o755))
	var st unix.Stat_t
	must(t, unix.Stat(witness, &st))
	must(t, os.Remove(witness))
	parent := open(t, dir, os.O_RDONLY)
	must(t, parent.Sync())
	rig.Eventually(t, "the directory is freed", func() bool {
		_, err := o.observer.GetAttr(t.Context(), inode.Ino(st.Ino))
		return errors.Is(err, status.Stale)
	})
}

// useRemoved makes the calls that ext4 allows on a removed file with that text.
func useRemoved(t *testing.T, f *os.File, text, dir string) {
	t.Helper()
	path := viaProc(f)
	want(t, "links", fstat(t, f).Nlink, 0)
	wantText(t, path, text)
	must(t, os.Chmod(path, 0o604))
	must(t, os.Chown(path, 3, 4))
	must(t, unix.Setxattr(path, "user.a", nil, 0))
	must(t, unix.Removexattr(path, "user.a"))
	must(t, openAnd(path, os.O_WRONLY|os.O_APPEND, func(f *os.File) error { _, err := f.WriteString("+"); return err }))
	wantText(t, path, text+"+")
	write(t, path, "new text")
	must(t, os.Truncate(path, 3))
	must(t, os.Chtimes(path, time.Unix(1e9, 0), time.Unix(1e9, 0)))
	wantErrno(t, "link", unix.Linkat(unix.AT_FDCWD, path, unix.AT_FDCWD, filepath.Join(dir, "link"), unix.AT_SYMLINK_FOLLOW), unix.ENOENT)
	st := fstat(t, f)
	want(t, "attributes", fmt.Sprintf("%o %d:%d %d %d %d", st.Mode, st.Uid, st.Gid, st.Nlink, st.Size, st.Mtim.Sec), "100604 3:4 0 3 1000000000")
	wantText(t, path, "new")
}

// testRemovedReferences holds references to files on mount a, and removes the files in there, which may be on either
// mount.
func testRemovedReferences(t *testing.T, p observed, there string) {
	here := p.a
	texts := map[string]string{"removed": "old", "replaced": "old", "closed": "old", "large": strings.Repeat("x", 2<<20)}
	refs := map[string]*os.File{}
	for name, text := range texts {
		write(t, filepath.Join(here, name), text)
		refs[name] = open(t, filepath.Join(here, name), unix.O_PATH)
	}
	reader := open(t, filepath.Join(here, "closed"), os.O_RDONLY)
	must(t, os.Symlink("target", filepath.Join(here, "symlink")))
	link := open(t, filepath.Join(here, "symlink"), unix.O_PATH|unix.O_NOFOLLOW)
	write(t, filepath.Join(there, "next"), "next")
	must(t, os.Rename(filepath.Join(there, "next"), filepath.Join(there, "replaced")))
	for _, name := range []string{"symlink", "closed", "large", "removed"} {
		must(t, os.Remove(filepath.Join(there, name)))
	}
	if there != here { // the other mount may hold W on the directory, and remove by async operations
		must(t, open(t, there, os.O_RDONLY).Sync())
	}
	useRemoved(t, refs["removed"], "old", here)
	texts["removed"] = "new"
	must(t, reader.Close())
	p.awaitReleases(t, p.a)
	for name, f := range refs {
		useRemoved(t, f, texts[name], here)
	}
	must(t, unix.Fchownat(int(link.Fd()), "", 1, 1, unix.AT_EMPTY_PATH))
	n, err := unix.Readlinkat(int(link.Fd()), "", make([]byte, 10))
	must(t, err)
	want(t, "length of the target", n, len("target"))
	wantText(t, filepath.Join(here, "replaced"), "next")
}

func testRemovedDirectory(t *testing.T, p observed) {
	a, _ := p.at("d")
	must(t, os.Mkdir(a, 0o755))
	dir := open(t, a, unix.O_PATH)
	must(t, os.Remove(a))
	p.awaitReleases(t, p.a)
	must(t, os.Chmod(viaProc(dir), 0o700))
	st := fstat(t, dir)
	want(t, "mode and links", fmt.Sprintf("%o %d", st.Mode, st.Nlink), "40700 0")
	must(t, open(t, viaProc(dir), os.O_RDONLY).Close())
	wantErrno(t, "mkdir", unix.Mkdirat(int(dir.Fd()), "d", 0o755), unix.ENOENT)
}

// testRemovedOpenElsewhere: a file that one mount keeps is there for the other, and is freed after both are done.
func testRemovedOpenElsewhere(t *testing.T, p observed) {
	a, b := p.at("f")
	write(t, a, "old")
	ref, reader := open(t, a, unix.O_PATH), open(t, b, os.O_RDONLY)
	must(t, os.Remove(b))
	must(t, open(t, p.b, os.O_RDONLY).Sync())
	useRemoved(t, ref, "old", p.a)
	wantText(t, viaProc(reader), "new")
	must(t, reader.Close())
	p.awaitReleases(t, p.b)
	wantText(t, viaProc(ref), "new")
}

// testReferenceBesideTrash: the path through the trash stays read-only while a reference changes the file.
func testReferenceBesideTrash(t *testing.T, p observed) {
	a, b := p.at("f")
	write(t, a, "old")
	ref := open(t, a, unix.O_PATH)
	must(t, os.Remove(a))
	wantNames(t, filepath.Dir(trashOf(a)), "f")
	inTrash, reader := open(t, trashOf(a), unix.O_PATH), open(t, trashOf(a), os.O_RDONLY)
	useRemoved(t, ref, "old", p.a)
	writer := open(t, viaProc(ref), os.O_WRONLY)
	for _, path := range []string{trashOf(a), trashOf(b), viaProc(inTrash), viaProc(reader)} {
		wantErrno(t, "write of "+path, os.WriteFile(path, nil, 0), unix.EROFS)
		wantErrno(t, "chmod of "+path, os.Chmod(path, 0o777), unix.EROFS)
		wantErrno(t, "setxattr of "+path, unix.Setxattr(path, "user.a", nil, 0), unix.EROFS)
		wantText(t, path, "new")
	}
	must(t, writer.Close())
	must(t, os.Rename(trashOf(a), a))
	write(t, a, "restored")
	wantText(t, b, "restored")
	want(t, "links", fstat(t, ref).Nlink, 1)
}

// testMappedInTrash: a mapping of a file that was opened in the trash shows what is written after a restore.
func testMappedInTrash(t *testing.T, p observed) {
	a, b := p.at("f")
	write(t, a, "old")
	must(t, os.Remove(a))
	m, err := unix.Mmap(int(open(t, trashOf(a), os.O_RDONLY).Fd()), 0, 3, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer func() { must(t, unix.Munmap(m)) }()
	want(t, "mapped", string(m), "old")
	must(t, os.Rename(trashOf(b), b))
	for i, path := range []string{a, b} {
		text := fmt.Sprint("ne", i)
		must(t, openAnd(path, os.O_WRONLY, func(f *os.File) error { _, err := f.WriteString(text); return err }))
		want(t, "mapped", string(m), text)
	}
}
