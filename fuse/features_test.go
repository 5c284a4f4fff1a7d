package fuse

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/inode"
)

// What is done with older kernels, by what they announce.
func TestSuits(t *testing.T) {
	const (
		linux418 = gofuse.CAP_POSIX_ACL
		linux52  = linux418 | gofuse.CAP_EXPLICIT_INVAL_DATA
		linux511 = linux52 | gofuse.CAP_HANDLE_KILLPRIV_V2
		linux65  = linux511 | gofuse.CAP_HAS_EXPIRE_ONLY
		linux66  = linux65 | gofuse.CAP_DIRECT_IO_ALLOW_MMAP
	)
	for _, c := range []struct {
		kernel string
		flags  uint64
		lacks  int
		err    string
	}{
		{"4.18", linux418, 0, "too old: Varve needs Linux 5.2 or newer"},
		{"5.2", linux52, 3, ""},
		{"5.11", linux511, 2, ""},
		{"6.5", linux65, 1, ""},
		{"6.6", linux66, 0, ""},
	} {
		lacks, err := suits(c.flags)
		if len(lacks) != c.lacks || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("Linux %s: lacks %q, %v", c.kernel, lacks, err)
		}
	}
}

// needLongNames skips a test that counts on names to stay cached.
func needLongNames(t testing.TB, f *tree) {
	if f.n.Dirs.TTL() != cache.MaxTTL {
		t.Skip("this mount caches names only briefly")
	}
}

// A kernel that cannot expire a name by itself is told nothing: it would drop all that lies below, with the directories
// that programs work in. The name is waited out.
func TestKernelWithoutExpiry(t *testing.T) {
	f, dir := mountTree(t)
	f.n.Dirs.Timed.Store(true)
	f.n.Dirs.Shorten(false)
	look := func() { _ = fusetest.Stat(filepath.Join(dir, "dir")) }
	fusetest.Eventually(t, "the kernel keeps a name", func() bool { return !f.Asks("lookup dir", look) })
	f.n.Attach(func(message []byte) error {
		if bytes.HasSuffix(message, []byte("dir\x00")) {
			t.Error("the kernel is told to drop a name")
		}
		return f.server.channel.Tell(message)
	}, func() inode.Ino { return inode.Root }, slog.Default())
	f.n.Entry(inode.Root, "dir")
	if !f.Asks("lookup dir", look) {
		t.Error("the kernel still believes the old entry")
	}
}

// The mount knows whether this kernel forgets that a name was absent, and lets it keep
// absent names only then.
func TestAbsentNames(t *testing.T) {
	f, dir := mountTree(t)
	needLongNames(t, f)
	look := func() { _ = fusetest.Stat(filepath.Join(dir, "none")) }
	found := f.n.Dirs.Absent.Load()
	f.n.Dirs.Absent.Store(true)
	look()
	if f.Asks("lookup none", look) {
		t.Fatal("the kernel does not keep absent names")
	}
	f.n.Entry(inode.Root, "none")
	if forgets := f.Asks("lookup none", look); forgets != found {
		t.Errorf("the kernel forgets absent names: %t; the mount believes: %t", forgets, found)
	}
	f, dir = mountTree(t) // whose root is not hot
	f.n.Dirs.Absent.Store(false)
	for range 2 {
		if found && !f.Asks("lookup none", look) {
			t.Error("the kernel keeps an absent name")
		}
	}
}
