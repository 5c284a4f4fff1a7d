package fuse

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/inode"
)

// slowly makes notifications take a while before the kernel sees them, as on a busy machine:
// those of entries, and those of inodes that are about bytes before end.
func (f *tree) slowly(end int64) {
	const invalEntry = 3
	f.n.Attach(func(b []byte) error {
		code, off := int32(binary.NativeEndian.Uint32(b[4:])), int64(binary.NativeEndian.Uint64(b[24:]))
		if code == invalEntry || off >= 0 && off < end {
			time.Sleep(30 * time.Millisecond)
		}
		return f.server.channel.Tell(b)
	}, func() inode.Ino { return inode.Root }, slog.Default())
}

// The kernel learns of an inode from an answer that was made before the notification about it.
func TestAttrOfWhatIsLookedUp(t *testing.T) {
	f, dir := mountTree(t)
	look := func() { _ = fusetest.Stat(filepath.Join(dir, "file")) }
	release := f.Block("lookup file")
	done := make(chan struct{})
	go func() {
		look()
		close(done)
	}()
	f.AwaitHeld(t)
	f.n.Attr(treeFile)
	release()
	<-done
	ask := fmt.Sprint("getattr ", treeFile)
	fusetest.Eventually(t, "the kernel asks again", func() bool { return f.Asks(ask, look) })
	if f.Asks(ask, look) {
		t.Error("the kernel keeps no attributes at all")
	}
}

// That a page is dropped late does not mean that it is held for the WRITE beside it.
func TestDataWaitsForASlowMachine(t *testing.T) {
	f, dir := mountTree(t)
	fd := openFile(t, filepath.Join(dir, "file"))
	const near = 100 << 10
	readAt(t, fd, near)
	release := f.Block("write")
	written := make(chan error, 1)
	go func() {
		_, err := unix.Pwrite(fd, []byte("some bytes"), 10)
		written <- err
	}()
	f.AwaitHeld(t)
	f.slowly(2 << 20)
	f.n.Data(treeFile)
	if !f.Asks("read", func() { readAt(t, fd, near) }) {
		t.Error("a page beside the write is still cached")
	}
	release()
	if err := <-written; err != nil {
		t.Error(err)
	}
}

// Somebody who is about to create something follows no old name on his way either.
func TestEntryWaitsForASlowMachine(t *testing.T) {
	f, dir := mountTree(t)
	needLongNames(t, f)
	path := filepath.Join(dir, "dir", "none")
	create := func() { _, _ = unix.Open(path, unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o644) }
	create()
	if f.Asks("lookup dir", create) {
		t.Fatal("the kernel does not cache at all")
	}
	f.slowly(0)
	f.n.Entry(inode.Root, "dir")
	if !f.Asks("lookup dir", create) {
		t.Error("the kernel still believes the old entry")
	}
}

// Who has the directory's lock, for which an expiry waits, gets the attributes that he asks for.
func TestEntryDoesNotWaitForAnotherEntry(t *testing.T) {
	f, dir := mountTree(t)
	_ = fusetest.Stat(filepath.Join(dir, "file"))
	release := f.Block("lookup none")
	made := make(chan struct{})
	go func() {
		_ = unix.Mkdir(filepath.Join(dir, "none"), 0o755)
		close(made)
	}()
	f.AwaitHeld(t)
	f.n.Entry(inode.Root, "file")
	release()
	if !timeout.Within(cache.MaxTTL/2, made) {
		t.Error("a MKDIR and the expiry wait for each other")
	}
}

func BenchmarkData(b *testing.B) {
	f, dir := mountTree(b)
	fd := openFile(b, filepath.Join(dir, "file"))
	readAt(b, fd, 0)
	for b.Loop() {
		f.n.Data(treeFile)
	}
}

func BenchmarkAttr(b *testing.B) {
	f, dir := mountTree(b)
	_ = fusetest.Stat(filepath.Join(dir, "file"))
	for b.Loop() {
		f.n.Attr(treeFile)
	}
}

// The kernel takes no size from an answer that a notification has overtaken, and the read that had asked goes
// by an old one. So there is none without need.
func TestReadDuringANotification(t *testing.T) {
	for _, c := range []struct {
		name     string
		now      uint64 // size that another mount gives to the file of 8200 bytes
		off      int64
		asks     string
		notify   func(n *cache.Invalidator)
		expected int
	}{
		{"longer, attributes", 8220, 8200, "getattr 100", func(n *cache.Invalidator) { n.Attr(treeFile) }, 20},
		{"longer, all", 8220, 8200, "getattr 100", func(n *cache.Invalidator) { n.Data(treeFile) }, 20},
		{"shorter, attributes", 10, 8190, "read", func(n *cache.Invalidator) { n.Attr(treeFile) }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, dir := mountTree(t)
			f.size.Store(8200)
			fd := openFile(t, filepath.Join(dir, "file"))
			readAt(t, fd, 8190)
			f.n.Data(treeFile)
			f.size.Store(c.now)
			release := f.Block(c.asks)
			got := make(chan int)
			go func() {
				n, _ := unix.Pread(fd, make([]byte, 10+10*int(c.now/8200)), c.off)
				got <- n
			}()
			f.AwaitHeld(t)
			c.notify(f.n) // of something that was changed before
			release()
			if n := <-got; n != c.expected {
				t.Errorf("%d bytes, not %d", n, c.expected)
			}
		})
	}
}

// Once mounts do not take turns any more the kernel keeps attributes again, and is told when they change.
func TestAttrOfAnOpenFile(t *testing.T) {
	f, dir := mountTree(t)
	path := filepath.Join(dir, "file")
	openFile(t, path)
	what := fmt.Sprint("getattr ", treeFile)
	ask := func() { _ = fusetest.Stat(path) }
	for range 2 {
		f.n.Attr(treeFile)
		f.n.Attr(treeFile)
		if !f.Asks(what, ask) {
			t.Error("the kernel still believes the old attributes")
		}
		ask()
		if f.Asks(what, ask) {
			t.Error("the kernel keeps no attributes")
		}
	}
}
