package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
)

// TestMinute does for a minute, with seeds that nobody has chosen, what "make torment" does for hours.
func TestMinute(t *testing.T) {
	rig.NeedFuse(t)
	program := filepath.Join(t.TempDir(), "varve")
	build := exec.Command("go", "build", "-trimpath", "-tags", "giouring", "-ldflags=-checklinkname=0", "-o", program, "../../cmd/varve")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := run(t.Context(), options{length: time.Minute, files: 4, program: program}, t.Output()); err != nil {
		t.Error(err)
	}
}

// local is a directory on a disk of this host, which is what the model was made after.
func local(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "varve-torment-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// On a local file system there is nothing to find.
func TestLocal(t *testing.T) {
	if err := run(t.Context(), options{length: 3 * time.Second, files: 4, dirs: []string{local(t)}}, t.Output()); err != nil {
		t.Error(err)
	}
}

// One wrong byte is found.
func TestNotices(t *testing.T) {
	dir, out := local(t), new(strings.Builder)
	done := make(chan error, 1)
	go func() { done <- run(t.Context(), options{length: 3 * time.Second, files: 1, dirs: []string{dir}}, out) }()
	for {
		select {
		case err := <-done:
			if !errors.Is(err, errFound) || !strings.Contains(out.String(), "the last steps:") {
				t.Errorf("%v\n%s", err, out)
			}
			return
		case <-time.After(time.Millisecond):
			flip(dir)
		}
	}
}

// flip changes a byte in the midst of each file.
func flip(dir string) {
	names, _ := filepath.Glob(filepath.Join(dir, "torment-*"))
	for _, name := range names {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue
		}
		b := make([]byte, 1)
		if st, err := f.Stat(); err == nil && st.Size() > 0 {
			if _, err := f.ReadAt(b, st.Size()/2); err == nil {
				b[0]++
				_, _ = f.WriteAt(b, st.Size()/2)
			}
		}
		_ = f.Close()
	}
}
