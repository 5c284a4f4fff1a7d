package client

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func succeed(t *testing.T, errs ...error) {
	if t.Helper(); errors.Join(errs...) != nil {
		t.Fatal(errors.Join(errs...))
	}
}

// lazy is a client whose background commits no file that is open.
func (c *cluster) lazy() *Client {
	return c.connect(func(c *Config) { c.MaxDirty = time.Hour })
}

var freshBytes = pattern(5000, 7)

// fresh makes a file as it is between close(2) and the kernel's RELEASE, so that no timer commits it.
func fresh(t *testing.T, c *Client, dir inode.Ino, name string) *File {
	t.Helper()
	_, f, err := c.Create(bg, wire.Make{Parent: dir, Name: name, Mode: 0o600}, syscall.O_RDWR)
	succeed(t, err)
	t.Cleanup(func() { _ = f.Close() })
	write(t, f, freshBytes, 0)
	succeed(t, f.Flush(bg))
	return f
}

// atMaster looks a name up without regard to what the client has queued or cached.
func atMaster(t *testing.T, c *Client, dir inode.Ino, name string) (reply wire.EntryReply) {
	t.Helper()
	succeed(t, c.ses.Do(bg, &wire.Lookup{Parent: dir, Name: name}, &reply, nil))
	return reply
}

// Each way to publish a file as "name" has a client of its own, which dies as soon as the master has the name.
func TestNameFollowsBytes(t *testing.T) {
	cl := startCluster(t, 2, false)
	rename := func(flags uint32, replaces bool) func(*Client, inode.Ino) inode.Ino {
		return func(c *Client, d inode.Ino) inode.Ino {
			if replaces {
				succeed(t, fresh(t, c, d, "name").Sync(bg, false))
			}
			fresh(t, c, d, "tmp")
			succeed(t, c.Rename(bg, d, "tmp", d, "name", flags))
			return d
		}
	}
	link := func(first string) func(*Client, inode.Ino) inode.Ino {
		return func(c *Client, d inode.Ino) inode.Ino {
			_, err := c.Link(bg, fresh(t, c, d, first).Ino(), d, "name")
			if succeed(t, err); first != "" {
				succeed(t, c.Remove(bg, d, first, false))
			}
			return d
		}
	}
	ways := map[string]func(*Client, inode.Ino) inode.Ino{
		"rename": rename(0, false), "replace": rename(0, true), "exchange": rename(wire.RenameExchange, true),
		"link": link("tmp"), "O_TMPFILE": link(""),
		"exchange from the other side": func(c *Client, d inode.Ino) inode.Ino {
			_, err := c.Make(bg, wire.Make{Parent: d, Name: "name", What: inode.FIFO})
			fresh(t, c, d, "tmp")
			succeed(t, err, c.Rename(bg, d, "name", d, "tmp", wire.RenameExchange))
			return d
		},
		"a name that is not cached": func(c *Client, d inode.Ino) inode.Ino {
			fresh(t, c, d, "tmp")
			succeed(t, c.async.drain(bg))
			c.withNode(d, func(n *node) { n.dropNames() })
			succeed(t, c.Rename(bg, d, "tmp", d, "name", wire.RenameNoReplace))
			return d
		},
		"directory": func(c *Client, d inode.Ino) inode.Ino {
			deep := mkdir(t, c, mkdir(t, c, d, "tmp"), "deep")
			fresh(t, c, deep, "name")
			succeed(t, c.Rename(bg, d, "tmp", d, "final", 0))
			return deep
		},
		"directory without cached attributes": func(c *Client, d inode.Ino) inode.Ino {
			sub := mkdir(t, c, d, "tmp")
			fresh(t, c, sub, "name")
			succeed(t, c.async.drain(bg))
			c.withNode(sub, func(n *node) { n.known, n.attr.Kind = false, 0 })
			succeed(t, c.Rename(bg, d, "tmp", d, "final", 0))
			return sub
		},
		"directory, by the master": func(c *Client, d inode.Ino) inode.Ino {
			sub := mkdir(t, c, d, "tmp")
			fresh(t, c, sub, "name")
			succeed(t, c.Rename(bg, d, "tmp", mkdir(t, c, d, "other"), "final", 0))
			return sub
		},
	}
	clients, dirs := map[string]*Client{}, map[string]inode.Ino{}
	for way := range ways { // before the first one dies with capabilities on the root
		clients[way] = cl.lazy()
		dirs[way] = alone(t, clients[way], way)
	}
	for way, c := range clients {
		dirs[way] = ways[way](c, dirs[way])
		succeed(t, c.async.drain(bg))
		crash(c)
	}
	b := cl.connect(nil)
	for way, d := range dirs {
		n, err := b.Lookup(bg, d, "name")
		succeed(t, err)
		f, err := b.OpenFile(bg, n.Attr.Ino, syscall.O_RDONLY)
		succeed(t, err)
		if got := read(t, f, 0, 9000); !bytes.Equal(got, freshBytes) {
			t.Errorf("%s: %d bytes of %d, or others", way, len(got), len(freshBytes))
		}
		succeed(t, f.Close())
	}
}

// Renames to free names hold up neither their callers nor creations, and do not take the directory's times back.
func TestDeferredRenames(t *testing.T) {
	const files = 20
	cl := startCluster(t, 1, true)
	a := cl.lazy()
	d := alone(t, a, "d")
	succeed(t, cl.Servers[0].Signal(syscall.SIGSTOP))
	defer func() { _ = cl.Servers[0].Signal(syscall.SIGCONT) }()
	for i := range files {
		fresh(t, a, d, fmt.Sprint("tmp", i))
		succeed(t, a.Rename(bg, d, fmt.Sprint("tmp", i), d, fmt.Sprint(i), 0))
	}
	succeed(t, a.settle(bg, fresh(t, a, d, "later").n))
	if atMaster(t, a, d, "0").Found {
		t.Error("the master has the name, and no disk has the bytes")
	}
	want, commits := attr(t, a, d), a.met.commits.Get()
	succeed(t, cl.Servers[0].Signal(syscall.SIGCONT))
	if got := attr(t, cl.connect(nil), d); got.Mtime != want.Mtime || got.Ctime != want.Ctime { // revokes W
		t.Errorf("the directory was %+v, and is %+v", want, got)
	}
	for i := range files {
		if got := atMaster(t, a, d, fmt.Sprint(i)); !got.Found || got.Attr.Size != uint64(len(freshBytes)) {
			t.Errorf("file %d is %+v", i, got.Attr)
		}
	}
	if n := a.met.commits.Get() - commits; n > files/4 {
		t.Errorf("%d commits for %d files", n, files)
	}
}

// The intent log must not have a rename whose replay would replace a file by one without its bytes.
func TestReplacementIsDurableOnReturn(t *testing.T) {
	cl := startCluster(t, 1, true)
	a := cl.lazy()
	d := alone(t, a, "d")
	succeed(t, fresh(t, a, d, "name").Sync(bg, false))
	f := fresh(t, a, d, "tmp")
	succeed(t, a.Rename(bg, d, "tmp", d, "name", 0))
	a.withNode(f.Ino(), func(n *node) {
		if n.dirty() {
			t.Error("a crash would lose the bytes")
		}
	})

	f = fresh(t, a, d, "tmp")
	if f.Fail(status.IO); !a.lossFailsRename() {
		t.Error("the rename of an uncached name would miss the loss")
	}
	if err := a.Rename(bg, d, "tmp", d, "name", 0); !errors.Is(err, ErrWritesLost) {
		t.Fatalf("a file with lost writes replaces another one: %v", err)
	}
	if succeed(t, a.Rename(bg, d, "tmp", d, "name", 0)); f.Sync(bg, false) == nil {
		t.Error("the rename has used up the error of fsync")
	}
	if a.lossFailsRename() {
		t.Error("renames still look for a loss that is reported")
	}
}

func TestLostWritesFailTheFirstName(t *testing.T) {
	a := startCluster(t, 1, true).lazy()
	d := alone(t, a, "d")
	named, unnamed := fresh(t, a, d, "named"), fresh(t, a, d, "")
	named.Fail(status.IO)
	unnamed.Fail(status.IO)
	if _, err := a.Link(bg, named.Ino(), d, "second"); err != nil {
		t.Errorf("a further name: %v", err)
	}
	if _, err := a.Link(bg, unnamed.Ino(), d, "first"); !errors.Is(err, ErrWritesLost) {
		t.Errorf("the first name: %v", err)
	}
	if atMaster(t, a, d, "first").Found || unnamed.Sync(bg, false) == nil {
		t.Error("the link has taken effect, or has used up the error of fsync")
	}
}

func TestRebootReplaysNoNameWithoutBytes(t *testing.T) {
	cl := startCluster(t, 1, true)
	path := filepath.Join(t.TempDir(), "intents")
	own := func(cfg *Config) { cfg.Intents = path }
	a := cl.connect(own)
	a.async.file.SetBoot("an earlier one")
	a.async.begin(a.ses.ID(), a.ses.Cluster())
	d := alone(t, a, "d")
	succeed(t, fresh(t, a, d, "old").Sync(bg, false), cl.Servers[0].Signal(syscall.SIGSTOP))
	defer func() { _ = cl.Servers[0].Signal(syscall.SIGCONT) }()
	fresh(t, a, d, "tmp")
	succeed(t, a.Rename(bg, d, "tmp", d, "new", 0), a.Remove(bg, d, "old", false))
	crash(a)
	succeed(t, cl.Servers[0].Signal(syscall.SIGCONT))
	if b := cl.connect(own); atMaster(t, b, d, "new").Found || !atMaster(t, b, d, "old").Found {
		t.Error("a file without its bytes has superseded a whole one")
	}
	eventually(t, "an event has the lost name", func() bool {
		return strings.Contains(cl.eventsOfFiles(t), `files-lost-writes "/d/new"`)
	})
}

func TestCallerWaitsForSlowWrites(t *testing.T) {
	cl := startCluster(t, 1, false)
	for name, slow := range map[string]func(*File){
		"large":    func(f *File) { write(t, f, freshBytes, nameproto.DeferredBytes) },
		"stranded": func(f *File) { f.c.withNode(f.Ino(), func(n *node) { n.caps.Downgrade(); n.data.LostW() }) },
	} {
		a := cl.lazy()
		d := alone(t, a, name)
		f := fresh(t, a, d, "tmp")
		succeed(t, a.async.drain(bg))
		slow(f)
		succeed(t, a.Rename(bg, d, "tmp", d, "name", 0))
		a.withNode(f.Ino(), func(n *node) {
			if n.dirty() {
				t.Errorf("the rename of a %s file has not waited", name)
			}
		})
	}
}
