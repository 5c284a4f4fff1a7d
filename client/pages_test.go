package client

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// useAsKernel opens a file as package fuse does, writes text unless that is empty, and closes it. It reports whether the
// kernel would have kept its pages.
func useAsKernel(t *testing.T, c *Client, ino inode.Ino, text string) (kept bool) {
	t.Helper()
	f, err := c.OpenFile(bg, ino, syscall.O_RDWR)
	noError(t, err)
	if kept = !MustDropPages(f) && f.KeepCache(); text != "" {
		_, err = f.WriteAt(bg, []byte(text), 0, WriteFlags{})
	}
	f.ReadUnseen()
	noError(t, errors.Join(err, f.Close()))
	return kept
}

// idleUntilEmpty lets ticks pass until a mount holds no capability.
func idleUntilEmpty(t *testing.T, c *Client) {
	t.Helper()
	eventually(t, "all capabilities are back", func() bool {
		c.tickCache()
		pass(c, uint32(c.ses.Lease()/time.Second)+unusedTicks)
		return len(c.table.cached()) == 0
	})
}

// The pages of more files than the table has nodes, and of one that the mount has written, outlive nodes and R.
func TestPagesOutliveTheirNodes(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 300)
	c, other := cl.connect(func(cfg *Config) { cfg.Inodes = 100 }), cl.connect(nil)
	written, changed := files[0], files[1]
	useAsKernel(t, other, changed, "old")
	for _, ino := range files {
		if useAsKernel(t, c, ino, "") {
			t.Fatalf("unknown pages of file %d are kept", ino)
		}
	}
	useAsKernel(t, c, written, "own")
	idleUntilEmpty(t, c)
	recalls := c.met.recalls.Get()
	if useAsKernel(t, other, changed, "new"); c.met.recalls.Get() != recalls {
		t.Error("a writer has waited for the idle mount")
	}
	for _, ino := range files {
		if kept := useAsKernel(t, c, ino, ""); kept == (ino == changed) {
			t.Errorf("the pages of file %d are kept: %t", ino, kept)
		}
	}
}

// The kernel drops pages after the answer to an open. A second open may overtake that, and the first may be given up.
func TestEachOpenDropsPagesUntilOneIsUsed(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 1)
	c, other := cl.connect(nil), cl.connect(nil)
	useAsKernel(t, c, files[0], "")
	useAsKernel(t, other, files[0], "new")
	for range 2 {
		f, err := c.OpenFile(bg, files[0], syscall.O_RDONLY)
		noError(t, err)
		defer f.Close()
		if !MustDropPages(f) {
			t.Error("an open keeps outdated pages")
		}
	}
	if useAsKernel(t, c, files[0], "") || !useAsKernel(t, c, files[0], "") {
		t.Error("the first open that is used should be the last one that drops pages")
	}
}

func TestReadCacheOutlivesR(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 1)
	c, other, ino := cl.connect(nil), cl.connect(nil), files[0]
	cached := func() (has bool) {
		c.withNode(ino, func(n *node) { has = n.hasCached() })
		return has
	}
	read := func(want string) {
		t.Helper()
		f, err := c.OpenFile(bg, ino, syscall.O_RDONLY)
		noError(t, err)
		defer f.Close()
		if cached() != (want == "old") {
			t.Errorf("before %q is read, bytes are cached: %t", want, cached())
		}
		got := make([]byte, 1) // a prefetched file leaves the cache when all of it was read
		if _, err := f.ReadAt(bg, got, 0); err != nil || !bytes.HasPrefix([]byte(want), got) {
			t.Errorf("read %q, not the start of %q: %v", got, want, err)
		}
	}
	useAsKernel(t, other, ino, "old")
	_, err := c.GetAttr(bg, ino)
	noError(t, err)
	c.fetchFiles(bg, files)
	read("old")
	idleUntilEmpty(t, c) // and so the prefetch has ended
	_, err = other.SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	noError(t, err)
	read("old")
	useAsKernel(t, other, ino, "new")
	read("new")
}

// pagedKernel is a toldKernel that may keep pages beyond R, as package fuse does.
type pagedKernel struct{ *toldKernel }

func (k pagedKernel) Closed(inos []inode.Ino) { k.ClosedAttrs(inos) }

func (k pagedKernel) ClosedAttrs(inos []inode.Ino) {
	for _, ino := range inos {
		k.Attr(ino)
	}
}

// byteCache is a Notifier that records only Data.
type byteCache struct{ toldKernel }

func (*byteCache) Entry(inode.Ino, string) {}
func (*byteCache) Attr(inode.Ino)          {}

// A Notifier with no more than the three methods may show a closed file's bytes without another open.
func TestPlainNotifierDropsClosedFiles(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 2)
	cache := new(byteCache)
	c, other := cl.connect(func(cfg *Config) { cfg.Notify = cache }), cl.connect(nil)
	for _, ino := range files {
		useAsKernel(t, c, ino, "")
	}
	if useAsKernel(t, other, files[0], "new"); !cache.has(files[0]) {
		t.Error("it keeps the bytes of a file that has changed")
	}
	if idleUntilEmpty(t, c); !cache.has(files[1]) {
		t.Error("it keeps bytes without R")
	}
}

func TestPagesGoWithTheRightToRead(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 1)
	cl.load("* / rw,maproot=0")
	c := cl.keyless(nil)
	if useAsKernel(t, c, files[0], ""); !useAsKernel(t, c, files[0], "") {
		t.Fatal("the pages are not kept")
	}
	cl.load("* / rw,maproot=0,disable=read")
	eventually(t, "the mount has the new rule", func() bool { return c.policy.enabled(auth.Read) != nil })
	if useAsKernel(t, c, files[0], "") {
		t.Error("programs can still read the cached pages")
	}
}
