package posix_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
)

// target finds a path as a tool does.
func target(t *testing.T, path string) *admin.Target {
	t.Helper()
	at, err := admin.OpenPath(t.Context(), path)
	must(t, err)
	t.Cleanup(at.Close)
	return at
}

// goal returns the goal of the file or directory at path, as a tool gets it.
func goal(t *testing.T, path string) string {
	t.Helper()
	r, err := target(t, path).GetGoal(t.Context(), false)
	must(t, err)
	for _, goals := range []map[string]uint64{r.Files, r.Dirs} {
		for g := range goals {
			return g
		}
	}
	return ""
}

// TestToolsOfAnyFile: tools work on anything that has a name on the mount, also on what cannot or must not be opened.
func TestToolsOfAnyFile(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	mnt := c.Mount(t)
	dir := filepath.Join(mnt, "d")
	must(t, os.Mkdir(dir, 0o755))
	file, fifo, link := filepath.Join(dir, "zwei\nZeilen 名"), filepath.Join(dir, "fifo"), filepath.Join(t.TempDir(), "link")
	write(t, file, "text")
	must(t, unix.Mkfifo(fifo, 0o600))
	must(t, os.Symlink(file, link))
	for i, path := range []string{mnt, dir, file, fifo} {
		r, err := target(t, path).SetGoal(t.Context(), uint8(i+2), false, nil)
		must(t, err)
		want(t, "changed of "+path, r.Changed, 1)
	}
	for path, g := range map[string]string{mnt: "2", dir: "3", file: "4", link: "4", fifo: "5"} {
		want(t, "goal of "+path, goal(t, path), g)
	}

	// The name may refer to another file by the time of the tool's request.
	at := target(t, fifo)
	must(t, os.Remove(fifo))
	must(t, unix.Mkfifo(fifo, 0o600))
	if _, err := at.SetGoal(t.Context(), 9, false, nil); !errors.Is(err, status.Stale) {
		t.Errorf("a name that means another file now: %v", err)
	}
	want(t, "goal of the new fifo", goal(t, fifo), "3")

	if _, err := admin.OpenPath(t.Context(), t.TempDir()); !errors.Is(err, status.Unsupported) {
		t.Errorf("a path on no mount: %v", err)
	}
	if _, err := unix.IoctlGetTermios(int(open(t, file, os.O_RDONLY).Fd()), unix.TCGETS); err != unix.ENOTTY {
		t.Errorf("a file as a terminal: %v", err)
	}
}

// TestToolsReadOnly: a goal cannot be changed through a read-only mount.
func TestToolsReadOnly(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	ro, bound := c.MountWith(t, rig.MountOptions{Options: "ro"}).Dir, t.TempDir()
	must(t, unix.Mount(c.Mount(t), bound, "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(bound, unix.MNT_DETACH) })
	must(t, unix.Mount("", bound, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	for _, dir := range []string{ro, bound} {
		if _, err := target(t, dir).SetGoal(t.Context(), 3, true, nil); !errors.Is(err, status.ReadOnly) {
			t.Errorf("a goal on a read-only mount: %v", err)
		}
		want(t, "goal of "+dir, goal(t, dir), "1")
	}
	must(t, fuse.Remount(ro, "rw"))
	if _, err := target(t, ro).SetGoal(t.Context(), 3, true, nil); err != nil {
		t.Errorf("a goal, the first change since the mount is writable: %v", err)
	}
}

// TestToolsLongAnswer: an answer may be longer than what one ioctl carries.
func TestToolsLongAnswer(t *testing.T) {
	const chunks, chunkSize = 150, 64 << 20
	c := rig.Start(t, rig.Options{Servers: 1})
	path := filepath.Join(c.Mount(t), "f")
	f := open(t, path, os.O_CREATE|os.O_WRONLY)
	for i := range int64(chunks) {
		_, err := f.WriteAt([]byte{1}, i*chunkSize)
		must(t, err)
	}
	must(t, f.Sync())
	info, err := target(t, path).FileInfo(t.Context())
	must(t, err)
	want(t, "chunks", len(info.Chunks), chunks)
	for i, k := range info.Chunks {
		if int(k.Index) != i || len(k.Copies) != 1 {
			t.Fatalf("chunk %d: %+v", i, k)
		}
	}
}
