package posix_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// handleOf returns the file handle of a path, as an NFS server gives it to its clients.
func handleOf(t *testing.T, path string) unix.FileHandle {
	t.Helper()
	h, _, err := unix.NameToHandleAt(unix.AT_FDCWD, path, 0)
	must(t, err)
	return h
}

// byHandle opens a file of the mount at dir by its handle.
func byHandle(t *testing.T, dir string, h unix.FileHandle, flags int) (*os.File, error) {
	t.Helper()
	mount, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(mount)
	fd, err := unix.OpenByHandleAt(mount, h, flags|unix.O_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "handle")
	t.Cleanup(func() { _ = f.Close() })
	return f, nil
}

// Handles, as NFS servers and fanotify use them, are good for as long as the file
// exists: whatever the kernel has forgotten, also on a new mount, and wherever the file is now.
func TestFileHandles(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a := c.MountWith(t, rig.MountOptions{})
	must(t, os.MkdirAll(filepath.Join(a.Dir, "x/sub/deep"), 0o755))
	must(t, os.Mkdir(filepath.Join(a.Dir, "y"), 0o755))
	write(t, filepath.Join(a.Dir, "x/sub/file"), "text")
	write(t, filepath.Join(a.Dir, "gone"), "text")
	file, deep := handleOf(t, filepath.Join(a.Dir, "x/sub/file")), handleOf(t, filepath.Join(a.Dir, "x/sub/deep"))
	root, gone := handleOf(t, a.Dir), handleOf(t, filepath.Join(a.Dir, "gone"))

	check := func(where, dir, above string) {
		t.Helper()
		f, err := byHandle(t, dir, file, unix.O_RDONLY)
		if err != nil {
			t.Fatalf("%s: a file: %v", where, err)
		}
		b, err := io.ReadAll(f)
		must(t, err)
		want(t, where+": bytes", string(b), "text")
		d, err := byHandle(t, dir, deep, unix.O_RDONLY|unix.O_DIRECTORY)
		if err != nil {
			t.Fatalf("%s: a directory: %v", where, err)
		}
		// The kernel must have reconnected the directory to the mount's root.
		path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(d.Fd())))
		must(t, err)
		want(t, where+": path", path, filepath.Join(dir, above, "sub/deep"))
		if _, err := byHandle(t, dir, root, unix.O_RDONLY|unix.O_DIRECTORY); err != nil {
			t.Errorf("%s: the root: %v", where, err)
		}
		must(t, f.Close())
		must(t, d.Close())
	}
	check("same mount", a.Dir, "x")
	b := c.Mount(t)
	check("new mount", b, "x")
	must(t, os.Rename(filepath.Join(a.Dir, "x/sub"), filepath.Join(a.Dir, "y/sub")))
	check("moved", a.Dir, "y")
	stat(t, filepath.Join(b, "y/sub/deep")) // b's kernel shows the old path until the new one is looked up
	check("moved elsewhere", b, "y")
	check("moved, new mount", c.Mount(t), "y")

	must(t, os.Remove(filepath.Join(a.Dir, "gone")))
	if _, err := byHandle(t, c.Mount(t), gone, unix.O_RDONLY); !errors.Is(err, unix.ESTALE) {
		t.Errorf("a file that is gone: %v", err)
	}
	// A mount of a subdirectory does not open handles of files outside it.
	part := c.MountWith(t, rig.MountOptions{Path: "/y/sub"}).Dir
	if _, err := byHandle(t, part, handleOf(t, filepath.Join(b, "x")), unix.O_RDONLY|unix.O_DIRECTORY); !errors.Is(err, unix.ESTALE) {
		t.Errorf("a directory that is not in what is mounted: %v", err)
	}
}

// TestGenerationOfRoot checks that the root inode has the generation 0. It reads the debug log, since a new kernel
// silently corrects any other value.
func TestGenerationOfRoot(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	first, m := c.Mount(t), c.MountWith(t, rig.MountOptions{Options: "debug"})
	must(t, os.Mkdir(first+"/export", 0o755))
	_, err := byHandle(t, m.Dir, handleOf(t, first+"/export"), unix.O_RDONLY|unix.O_DIRECTORY)
	must(t, err)
	must(t, m.AwaitLog("{n1 g"))
	want(t, "answers with generation 0", strings.Count(m.Log(), "{n1 g0"), strings.Count(m.Log(), "{n1 g"))
}
