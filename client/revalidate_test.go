package client

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// idleOut lets so much time pass for a client that all its capabilities go back.
func idleOut(t *testing.T, c *Client) {
	t.Helper()
	eventually(t, "the mount holds nothing", func() bool {
		for _, n := range c.table.all() {
			if n.mu.Lock(); n.dir != nil {
				n.dir.kernel.until = 0
			}
			n.mu.Unlock()
			n.unpin()
		}
		pass(c, uint32(2*c.ses.Lease()/time.Second))
		return c.table.size() == 0
	})
}

// requestsOf counts what a client asks the master during a function.
func requestsOf(c *Client, do func()) uint64 {
	before := c.ses.Mark()
	do()
	return c.ses.Mark() - before - 1 // Mark takes a number, too
}

// lookUpTree visits the files of makeTree by their names.
func lookUpTree(t *testing.T, c *Client, idle func(), visit func(inode.Ino)) {
	t.Helper()
	for i := range treeDirs {
		dir, err := c.Lookup(bg, c.Root(), fmt.Sprint("d", i))
		noError(t, err)
		for k := range treeFiles / treeDirs {
			f, err := c.Lookup(bg, dir.Attr.Ino, fmt.Sprint(k*7))
			noError(t, err)
			idle()
			visit(f.Attr.Ino)
		}
		if _, err := c.Lookup(bg, dir.Attr.Ino, "none"); !errors.Is(err, status.NotFound) {
			t.Fatal(err)
		}
	}
}

func TestTreeIsRegainedInBatches(t *testing.T) {
	connect, _, _ := makeTree(t)
	for how, through := range map[string]func(*testing.T, *Client, func(), func(inode.Ino)){
		"lookups":  lookUpTree,
		"listings": func(t *testing.T, c *Client, idle func(), visit func(inode.Ino)) { walk(t, c, c.Root(), idle, visit) },
	} {
		c := connect()
		idle, stat := watchPrefetch(c), func(ino inode.Ino) { attr(t, c, ino) }
		walk(t, c, c.Root(), idle, stat)
		idleOut(t, c)
		if n := requestsOf(c, func() { through(t, c, idle, stat) }); n == 0 || n > 5 {
			t.Errorf("%s: %d requests for %d directories", how, n, treeDirs)
		}
		idleOut(t, c)
		if through(t, c, idle, readFirstByte(t, c)); c.count("block_hits") < treeFiles/2 {
			t.Errorf("%s: %d of %d regained files were fetched ahead", how, c.count("block_hits"), treeFiles)
		}
	}
}

func TestIdleMountSeesChanges(t *testing.T) {
	connect, dirs, files := makeTree(t)
	c, other := connect(), connect()
	link, err := other.Make(bg, wire.Make{Parent: dirs[3], Name: "link", What: inode.Symlink, Target: "0"})
	noError(t, errors.Join(err, other.Close(bg)))
	walk(t, c, c.Root(), watchPrefetch(c), func(inode.Ino) {})
	_, err = c.Readlink(bg, link.Attr.Ino)
	noError(t, err)
	idleOut(t, c)

	other, recalls := connect(), c.met.recalls.Get()
	_, err = other.SetAttr(bg, files[treeFiles-1], wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	noError(t, errors.Join(err, other.Rename(bg, dirs[0], "7", dirs[0], "new", 0), other.Rename(bg, c.Root(), "d2", dirs[1], "d2", 0)))
	if noError(t, other.Close(bg)); c.met.recalls.Get() != recalls {
		t.Error("the idle mount has held the other one up")
	}
	if names := list(t, c, dirs[0]); slices.Contains(names, "7") || !slices.Contains(names, "new") {
		t.Errorf("after a rename it lists %v", names)
	}
	moved, err := c.OpenDir(bg, dirs[2])
	noError(t, err)
	defer moved.Close()
	if mode := attr(t, c, files[treeFiles-1]).Mode; mode != 0o600 || moved.Parent() != dirs[1] {
		t.Errorf("it shows mode %o and parent %d", mode, moved.Parent())
	}
	attr(t, c, link.Attr.Ino)
	c.withNode(link.Attr.Ino, func(n *node) {
		if string(n.target) != "0" {
			t.Errorf("it has kept the target %q", n.target)
		}
	})
}

// entriesAfter reads an open directory to its end.
func entriesAfter(t *testing.T, d *Dir, cookie uint64) (entries []wire.DirEntry) {
	t.Helper()
	noError(t, d.Read(bg, cookie, func(e DirEntry) bool {
		entries = append(entries, wire.DirEntry{Name: e.Name, Cookie: e.Cookie, Attr: inode.Attr{Ino: e.Node.Attr.Ino}})
		return true
	}))
	return entries
}

func TestListingIsKeptOverChangesAndSeeks(t *testing.T) {
	cl := startLongLeased(t, 1)
	for how, tune := range map[string]func(*Config){"async": nil, "sync": func(cfg *Config) { cfg.Intents = "" }} {
		c := cl.connect(tune)
		dir := mkdir(t, c, c.Root(), how)
		d, err := c.OpenDir(bg, dir)
		noError(t, err)
		var made Node
		for i := range 8 {
			made, err = c.Make(bg, wire.Make{Parent: dir, Name: fmt.Sprint(i), What: inode.FIFO})
			noError(t, err)
		}
		_, err = c.Link(bg, made.Attr.Ino, dir, "link")
		noError(t, errors.Join(err, c.Rename(bg, dir, "4", dir, "5", wire.RenameExchange), c.Remove(bg, dir, "0", false),
			c.Rename(bg, dir, "1", dir, "new", 0), c.Rename(bg, dir, "2", dir, "3", 0)))
		got := entriesAfter(t, d, 0)
		for i, e := range got {
			if d.loaded || !slices.Equal(entriesAfter(t, d, e.Cookie), got[i+1:]) {
				t.Errorf("%s: the entries after %q are wrong, or from the master: %v", how, e.Name, d.loaded)
			}
		}
		theirs, err := cl.connect(nil).OpenDir(bg, dir)
		noError(t, err)
		if want := entriesAfter(t, theirs, 0); len(got) != 7 || !slices.Equal(got, want) {
			t.Errorf("%s: the cache lists %v, and the master %v", how, got, want)
		}
		noError(t, errors.Join(d.Close(), theirs.Close()))
	}
}

// Each lent name takes room in a log, and a program may list a large directory many times in a second.
func TestReadNamesLendsNothing(t *testing.T) {
	cl := startLongLeased(t, 1)
	dir, files := makeMany(t, cl, "d", 300)
	c := cl.connect(nil)
	d, err := c.OpenDir(bg, dir)
	noError(t, err)
	defer d.Close()
	for _, from := range []string{"the master", "the cache"} {
		var got []inode.Ino
		noError(t, d.ReadNames(bg, 0, func(e DirEntry) bool {
			got = append(got, e.Node.Attr.Ino)
			return e.Node.Attr.Kind == inode.File && e.Node.EntryTTL == 0 && e.Node.AttrTTL == 0
		}))
		if slices.Reverse(got); !slices.Equal(got, files) || d.n.dir.kernel.until != 0 {
			t.Errorf("from %s: %d of %d files, lent until %d", from, len(got), len(files), d.n.dir.kernel.until)
		}
	}
	noError(t, d.Read(bg, 0, func(e DirEntry) bool {
		if e.Node.EntryTTL == 0 || e.Node.AttrTTL == 0 {
			t.Errorf("Read gives no TTLs: %+v", e)
		}
		return false
	}))
}

func TestRepeatedListingNeedsNoAttributes(t *testing.T) {
	cl := startLongLeased(t, 1)
	c := cl.connect(nil)
	dir := mkdir(t, c, c.Root(), "d")
	var want []inode.Attr
	for _, kind := range []inode.Kind{inode.File, inode.Dir, inode.FIFO} {
		n, err := c.Make(bg, wire.Make{Parent: dir, Name: kind.String(), What: kind, Mode: 0o644})
		noError(t, err)
		want = slices.Insert(want, 0, inode.Attr{Ino: n.Attr.Ino, Kind: kind})
	}
	d, err := c.OpenDir(bg, dir)
	noError(t, err)
	defer d.Close()
	listAfter := func(age time.Duration) (attrs []inode.Attr) {
		d.n.mu.Lock()
		d.n.dir.passed = c.now() - int64(age)
		d.n.mu.Unlock()
		noError(t, d.ReadNames(bg, 0, func(e DirEntry) bool { attrs = append(attrs, e.Node.Attr); return true }))
		return attrs
	}
	const recently = -time.Hour // however slow the machine is
	listAfter(repeatWithin)
	listAfter(recently)
	if got := listAfter(recently); !slices.Equal(got, want) {
		t.Errorf("a repeated listing has %+v", got)
	}
	if got := listAfter(repeatWithin); got[2].Mode != 0o644 {
		t.Errorf("a later one has %+v", got[2])
	}
	noError(t, cl.connect(nil).Remove(bg, dir, inode.File.String(), false))
	if got := listAfter(recently); len(got) != 2 {
		t.Errorf("after another mount's removal: %+v", got)
	}
}

func TestRewindBeforeTheFirstRead(t *testing.T) {
	connect, dirs, _ := makeTree(t)
	c := connect()
	for i, maker := range []*Client{c, connect()} {
		d, err := c.OpenDir(bg, dirs[i])
		noError(t, err)
		mkdir(t, maker, dirs[i], "new")
		if got := entriesAfter(t, d, 0); got[0].Name != "new" {
			t.Errorf("the listing lacks the name that mount %d has made", i)
		}
		noError(t, d.Close())
	}
}

// The caller of a change has given up, and the directory has a new node when the reply comes.
func TestLateReplyFindsTheNewNode(t *testing.T) {
	connect, dirs, _ := makeTree(t)
	c := connect()
	old := c.begin(dirs[0])
	old.unpin()
	idleOut(t, c)
	list(t, c, dirs[0])
	_, err := c.proto.Remove(bg, &old.proto, &wire.Remove{Parent: dirs[0], Name: "7"})
	noError(t, err)
	n := c.begin(dirs[0])
	defer n.unpin()
	if found, _ := n.proto.Named("7"); found != nil {
		nodeOf(&found.Inode).unpin()
		t.Error("the removed name is still cached")
	}
}
