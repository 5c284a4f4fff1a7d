package fuse

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestAliasesAreForgotten: the table has no more than the kernel.
func TestAliasesAreForgotten(t *testing.T) {
	var table aliases
	todo, running, done := entryName{2, "job"}, entryName{3, "job"}, entryName{4, "job"}
	table.answered(9, todo, 1)
	table.answered(9, entryName{}, 1)
	table.answered(9, running, 1)
	table.beginRename(running, done)
	table.endRename(running, done, 1, true, false)
	table.forget(9, 2)
	if elsewhere, _ := table.elsewhere(9, done.dir, 1); elsewhere {
		t.Error("a rename of this mount has not moved the dentry")
	}
	if elsewhere, _ := table.elsewhere(9, running.dir, 1); !elsewhere {
		t.Error("a directory is forgotten of which the kernel has a reference")
	}
	table.forget(9, 1)
	if len(table.dirs)+len(table.byName) > 0 {
		t.Errorf("left: %v, %v", table.dirs, table.byName)
	}
}

// TestEvictionIsSparing: it detaches mounts and drops pages, so it is for calls that may fail or have failed.
func TestEvictionIsSparing(t *testing.T) {
	var table aliases
	todo, running := entryName{2, "job"}, entryName{3, "job"}
	evicts := func(thread uint32, now, pinned bool) bool {
		n, from := table.eviction(9, thread, now, func(*carrier, entryName) bool { return pinned })
		if n != nil {
			<-n.done
		}
		return n != nil && from == todo
	}
	move := func() {
		table.answered(9, todo, 1)
		table.answered(9, running, 1)
	}
	move()
	if evicts(2, false, false) {
		t.Error("another thread's LOOKUP counts as the repetition")
	}
	if !evicts(1, false, false) || evicts(1, true, false) {
		t.Error("the repetition does not evict exactly once")
	}
	move()
	if !evicts(2, true, true) {
		t.Error("no eviction while others rename")
	}
	if elsewhere, _ := table.elsewhere(9, running.dir, 1); !elsewhere {
		t.Error("a dentry that is in use counts as moved")
	}
	move()
	table.answered(10, todo, 1)
	if evicts(1, true, false) {
		t.Error("the directory is evicted that has the old name now")
	}
}

// TestPathAt reads a path that ends at the last byte of the memory and begins in the page before.
func TestPathAt(t *testing.T) {
	memory := strings.NewReader(strings.Repeat("x", 8191) + "\x00")
	if got := pathAt(memory, 4097); len(got) != 4094 {
		t.Errorf("%d bytes, want 4094", len(got))
	}
	if got := pathAt(memory, 8192); got != "" {
		t.Errorf("%q from behind the end", got)
	}
	if got := pathAt(strings.NewReader(strings.Repeat("x", 3*unix.PathMax)), 1); got != "" {
		t.Errorf("%d bytes without an end", len(got))
	}
}

// TestRenamesAcross looks at real calls that wait for a mount.
func TestRenamesAcross(t *testing.T) {
	f, dir := mountTree(t)
	for _, c := range []struct {
		from, to, name string
		want           bool
	}{
		{"file", "dir/other", "file", true},
		{"file", "dir/other", "other", true},
		{"file", "dir/other", "dir", false},
		{"file", "other", "file", false},
	} {
		release, thread, ended := f.block("rename file"), make(chan int), make(chan error)
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			thread <- unix.Gettid()
			ended <- os.Rename(filepath.Join(dir, c.from), filepath.Join(dir, c.to))
		}()
		caller := uint32(<-thread)
		f.awaitHeld(t)
		if got, known := renamesAcross(caller, c.name); got != c.want || !known {
			t.Errorf("%+v: %v, known %v", c, got, known)
		}
		release()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
