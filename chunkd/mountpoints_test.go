package chunkd

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A server of which no disk is mounted does not begin anew below the mount point, even beside an empty disk.
func TestNoDiskMounted(t *testing.T) {
	point, state := t.TempDir(), t.TempDir()
	if err := syscall.Mount("tmpfs", point, "tmpfs", 0, ""); err != nil {
		t.Skip("it needs the right to mount:", err)
	}
	defer syscall.Unmount(point, syscall.MNT_DETACH)
	m, dir := newMaster(t), filepath.Join(point, "chunks")
	run := func(dirs ...string) error {
		cfg := testConfig(t, m, dirs...)
		cfg.State = state
		s, err := Start(cfg)
		if err != nil {
			return err
		}
		return s.Close()
	}
	if err := errors.Join(run(dir), syscall.Unmount(point, syscall.MNT_DETACH)); err != nil {
		t.Fatal(err)
	}
	for _, dirs := range [][]string{{dir}, {t.TempDir(), dir}} {
		err := run(dirs...)
		if left, _ := os.ReadDir(point); !errors.Is(err, ErrNoDisk) || !errors.Is(err, errNotMounted) || len(left) > 0 {
			t.Fatalf("%v: %v; below the mount point is %v", dirs, err, left)
		}
	}
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, newDiskName), nil, 0o600), run(dir)); err != nil {
		t.Fatal("at the operator's word:", err)
	}
	if err := errors.Join(os.RemoveAll(dir), run(dir)); err != nil {
		t.Fatal("the mount point is not forgotten:", err)
	}
}
