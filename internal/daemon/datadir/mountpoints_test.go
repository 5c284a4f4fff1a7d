package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withFstab makes a mount point with a blank in its name, and an fstab in which the line for it begins with prefix.
func withFstab(t *testing.T, prefix string) (point string) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	point, old := filepath.Join(top, "a disk"), fstab
	fstab = filepath.Join(top, "fstab")
	t.Cleanup(func() { fstab = old })
	line := "\n" + prefix + "LABEL=meta " + strings.ReplaceAll(point, " ", `\040`) + "/ xfs nofail 0 2\n"
	must(t, errors.Join(os.Mkdir(point, 0o700), os.WriteFile(fstab, []byte(line), 0o600)))
	return point
}

func mountAt(t *testing.T, source, point, kind string, flags uintptr) (unmount func()) {
	if err := syscall.Mount(source, point, kind, flags, ""); err != nil {
		t.Skip("it needs the right to mount:", err)
	}
	unmount = func() { _ = syscall.Unmount(point, syscall.MNT_DETACH) }
	t.Cleanup(unmount)
	return unmount
}

func wantRemedy(t *testing.T, err error, remedy string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), remedy) {
		t.Fatalf("%v, want an error that names %s", err, remedy)
	}
}

// The notes are on the file system that is not mounted.
func TestFstabCountsWithoutNotes(t *testing.T) {
	point := withFstab(t, "")
	notes, dir := MountPoints(filepath.Join(point, "state")), filepath.Join(point, "master")
	wantRemedy(t, notes.Require(dir), fstab)
	if at := MountPoints("").Unmounted(dir); at != point {
		t.Errorf("%q is not mounted, want %q", at, point)
	}
	must(t, notes.Require(point+"2"))

	unmount := mountAt(t, t.TempDir(), point, "", syscall.MS_BIND)
	must(t, notes.Require(dir))
	unmount()

	must(t, os.MkdirAll(filepath.Join(dir, "log"), 0o700))
	must(t, notes.Require(dir))
}

func TestNoteCountsWithoutFstab(t *testing.T) {
	point := withFstab(t, "#")
	notes, dir := MountPoints(t.TempDir()), filepath.Join(point, "master")
	must(t, os.MkdirAll(filepath.Join(dir, "log"), 0o700)) // of a start below the mount point
	must(t, notes.Require(dir))

	unmount := mountAt(t, "tmpfs", point, "tmpfs", 0)
	must(t, errors.Join(notes.Note(dir), notes.Require(dir)))
	unmount()
	wantRemedy(t, notes.Require(dir), notes.File(point))

	must(t, os.Remove(notes.File(point)))
	must(t, notes.Require(dir))
}
