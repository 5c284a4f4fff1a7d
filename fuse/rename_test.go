package fuse

import (
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/inode"
)

// treeLender holds D on all directories of a tree until it is revoked.
type treeLender struct{ revoked atomic.Bool }

func (l *treeLender) NameLent(inode.Ino, string) (lent, backed bool) {
	return !l.revoked.Load(), !l.revoked.Load()
}

// TestRenameCarriesNoStaleTTL: the expiry of the old name waits for the rename, and then finds nothing.
func TestRenameCarriesNoStaleTTL(t *testing.T) {
	revoke := func(f *tree) { f.lender.revoked.Store(true) }
	for _, c := range []struct {
		name      string
		meanwhile func(*tree)
		flags     uint
		look      string
		stale     bool
	}{
		{"undisturbed", func(*tree) {}, 0, "other", false},
		{"undisturbed exchange", func(*tree) {}, unix.RENAME_EXCHANGE, "file", false},
		{"contended", func(f *tree) { revoke(f); f.n.Entry(inode.Root, "file") }, 0, "other", true},
		{"revoked, not yet notified", revoke, 0, "other", true},
		{"source replaced", func(f *tree) { f.n.Entry(inode.Root, "file") }, 0, "other", true},
		{"target of an exchange replaced", func(f *tree) { f.n.Entry(inode.Root, "other") }, unix.RENAME_EXCHANGE, "file", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, dir := mountTree(t)
			if !f.n.Dirs.Names.Load() {
				t.Skip("this kernel caches no names")
			}
			release, renamed := f.Block("rename file"), make(chan error)
			go func() {
				renamed <- unix.Renameat2(unix.AT_FDCWD, filepath.Join(dir, "file"), unix.AT_FDCWD, filepath.Join(dir, "other"), c.flags)
			}()
			f.AwaitHeld(t)
			c.meanwhile(f)
			release()
			if err := <-renamed; err != nil {
				t.Fatal(err)
			}
			if asks := f.Asks("lookup "+c.look, func() { _ = fusetest.Stat(filepath.Join(dir, c.look)) }); asks != c.stale {
				t.Errorf("the kernel looks the new name up: %v, want %v", asks, c.stale)
			}
		})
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
		release, thread, ended := f.Block("rename file"), make(chan int), make(chan error)
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			thread <- unix.Gettid()
			ended <- os.Rename(filepath.Join(dir, c.from), filepath.Join(dir, c.to))
		}()
		caller := uint32(<-thread)
		f.AwaitHeld(t)
		if got, known := proc.RenamesAcross(caller, c.name); got != c.want || !known {
			t.Errorf("%+v: %v, known %v", c, got, known)
		}
		release()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
