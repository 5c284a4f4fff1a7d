package fuse

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/fusetest"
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
			needLongNames(t, f)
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
