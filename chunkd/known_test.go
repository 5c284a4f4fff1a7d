package chunkd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// TestNotMounted: a server that starts while one of its disks is not mounted makes no store
// below the mount point, whichever disk it is. It says what is wrong, serves the others, and
// takes the disk back when it is there.
func TestNotMounted(t *testing.T) {
	m := newMaster(t)
	base := t.TempDir()
	dirs := []string{filepath.Join(base, "a"), filepath.Join(base, "b"), filepath.Join(base, "c", "chunks")}
	s := start(t, m, dirs...)
	u := use(t, s)
	for id := chunk.ID(1); id <= 9; id++ {
		u.write(wire.Write{Chunk: id, Create: true, Sync: true}, data(100000, uint64(id)))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for i, dir := range dirs {
		place := dir
		if i == 2 { // the disk is mounted above the directory, which is not there without it
			place = filepath.Dir(dir)
		}
		away := filepath.Join(base, "away")
		if err := errors.Join(os.Rename(place, away), os.Mkdir(place, 0o700)); err != nil {
			t.Fatal(err)
		}
		s := start(t, m, dirs...)
		d := s.shelf.all()[i]
		if why := d.failure.Load(); why == nil || !strings.Contains(*why, "is it mounted?") || !strings.Contains(*why, newDiskName) {
			t.Fatalf("disk %s, which is not mounted, has failed with %v", dir, why)
		}
		if entries, err := os.ReadDir(place); err != nil || len(entries) > 0 {
			t.Fatalf("below the mount point there is %v, %v", entries, err)
		}
		if n := len(s.shelf.alive()); n != len(dirs)-1 {
			t.Errorf("%d disks serve", n)
		}
		if err := errors.Join(os.Remove(place), os.Rename(away, place)); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the disk is back", func() bool { return len(s.shelf.alive()) == len(dirs) })
		u := use(t, s)
		for id := chunk.ID(1); id <= 9; id++ {
			u.want(id, 1, 0, data(100000, uint64(id)))
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestNewDisks: directories that were no disk are made one, at once; one that was is when an
// operator says that it is a new disk, while the server runs and at its start.
func TestNewDisks(t *testing.T) {
	m := newMaster(t)
	base := t.TempDir()
	a, b, c := filepath.Join(base, "a"), filepath.Join(base, "b"), filepath.Join(base, "c")
	s := start(t, m, a, b)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	empty := func(dir string) {
		t.Helper()
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	say := func(dir string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, newDiskName), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	empty(b)
	s = start(t, m, a, b, c)
	if n := len(s.shelf.alive()); n != 2 || !s.shelf.all()[2].ok() {
		t.Fatalf("%d disks serve, the new one: %v", n, s.shelf.all()[2].ok())
	}
	say(b)
	eventually(t, "the new disk is taken in", func() bool { return len(s.shelf.alive()) == 3 })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	empty(a)
	say(a)
	s = start(t, m, a, b, c)
	if n := len(s.shelf.alive()); n != 3 {
		t.Errorf("%d disks serve", n)
	}
	if _, err := os.Stat(filepath.Join(a, newDiskName)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s was left: %v", newDiskName, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	// Disks change places and names without anybody being asked.
	d := filepath.Join(base, "d")
	if err := errors.Join(os.Rename(a, d), os.Rename(b, a), os.Rename(d, b), os.Rename(c, d)); err != nil {
		t.Fatal(err)
	}
	s = start(t, m, a, b, d)
	if n := len(s.shelf.alive()); n != 3 {
		t.Errorf("%d disks serve in new places", n)
	}
}

// TestStoreBelowMountPoint: a store that was once made below the mount point of a disk does not
// take the disk's place.
func TestStoreBelowMountPoint(t *testing.T) {
	base := t.TempDir()
	a, b, other := filepath.Join(base, "a"), filepath.Join(base, "b"), filepath.Join(base, "other")
	run := func(dirs ...string) []bool {
		t.Helper()
		s, err := Start(testConfig(t, nil, dirs...))
		if err != nil {
			t.Fatal(err)
		}
		var ok []bool
		for _, d := range s.shelf.all() {
			ok = append(ok, d.ok())
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		return ok
	}
	run(a, other)
	run(a, b) // other is forgotten
	if err := errors.Join(os.Rename(b, filepath.Join(base, "away")), os.Rename(other, b)); err != nil {
		t.Fatal(err)
	}
	if ok := run(a, b); !slices.Equal(ok, []bool{true, false}) {
		t.Errorf("disks that serve: %v", ok)
	}
	if err := os.WriteFile(filepath.Join(b, newDiskName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if ok := run(a, b); !slices.Equal(ok, []bool{true, true}) {
		t.Errorf("disks that serve, when an operator says that it is a new one: %v", ok)
	}
}

// TestUnreadableDiskKeepsItsPlace: a start at which a disk could not be opened does not make its mount point free for a
// new store.
func TestUnreadableDiskKeepsItsPlace(t *testing.T) {
	base := t.TempDir()
	a, b := filepath.Join(base, "a"), filepath.Join(base, "b")
	serves := func() bool {
		t.Helper()
		s, err := Start(testConfig(t, nil, a, b))
		if err != nil {
			t.Fatal(err)
		}
		ok := s.shelf.all()[1].ok()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		return ok
	}
	serves()
	if err := errors.Join(os.Rename(b, filepath.Join(base, "away")), os.Mkdir(b, 0o700), os.WriteFile(filepath.Join(b, "stray"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if serves() {
		t.Fatal("a directory with other files serves")
	}
	if err := os.Remove(filepath.Join(b, "stray")); err != nil {
		t.Fatal(err)
	}
	if serves() {
		t.Error("a store was made in the empty mount point")
	}
}

// TestNewDiskInEmptiedDirectory: the store that has lost its files makes no others there, not even when it is closed.
func TestNewDiskInEmptiedDirectory(t *testing.T) {
	dir := t.TempDir()
	s := start(t, newMaster(t), dir)
	u := use(t, s)
	for id := range chunk.ID(36) { // enough for a checkpoint at the close
		u.write(wire.Write{Chunk: id + 1, Create: true, Sync: true}, data(1<<20, 1))
	}
	empty := func() {
		t.Helper()
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			if err == nil && e.Name()[0] != '.' {
				err = os.RemoveAll(filepath.Join(dir, e.Name()))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	empty()
	eventually(t, "the loss is noticed", s.shelf.all()[0].gone.Load)
	empty() // of what it has made until then
	if err := os.WriteFile(filepath.Join(dir, newDiskName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the new disk is taken in", func() bool { return len(s.shelf.alive()) == 1 })
}
