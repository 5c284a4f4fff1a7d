package client

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// connectTwo makes two clients whose root is a new directory. In the cluster's root the probe has changed names, so the
// next change makes it contended, and for a while nobody gets D there.
func (c *cluster) connectTwo() (a, b *Client) {
	c.t.Helper()
	first := c.connect(nil)
	_, err := first.Make(bg, wire.Make{Parent: first.Root(), Name: "new", What: inode.Dir, Mode: 0o755})
	if err = errors.Join(err, first.Close(bg)); err != nil {
		c.t.Fatal(err)
	}
	inside := func(cfg *Config) { cfg.Path = "/new" }
	return c.connect(inside), c.connect(inside)
}

// startLongLeased is startCluster with a lease that no busy machine lets run out: the prefetcher would drop its work.
func startLongLeased(t *testing.T, n int) *cluster {
	t.Parallel()
	return newLeased(t, n, false, nil, time.Hour)
}

// watchPrefetch stops the clock of a new client's prefetcher, so that a busy machine is no pause of a program. idle waits
// until the requests to the master are answered and those to chunkservers are sent. W that has come is kept.
func watchPrefetch(c *Client) (idle func()) {
	var work sync.WaitGroup
	c.prefetch.now = func() int64 { return 0 }
	c.prefetch.spawn = func(f func()) bool {
		work.Go(f)
		return true
	}
	return func() {
		work.Wait()
		for _, n := range c.table.all() {
			if n.mu.Lock(); n.fetched {
				n.proto.Changed = c.now() + int64(time.Hour)
			}
			n.mu.Unlock()
			n.unpin()
		}
	}
}

// walk visits the files of a tree as find does.
func walk(t *testing.T, c *Client, dir inode.Ino, idle func(), visit func(inode.Ino)) {
	t.Helper()
	d, err := c.OpenDir(bg, dir)
	noError(t, err)
	var entries []inode.Attr
	noError(t, d.Read(bg, 0, func(e DirEntry) bool {
		entries = append(entries, e.Node.Attr)
		return true
	}))
	noError(t, d.Close())
	for _, a := range entries {
		if idle(); a.Kind == inode.Dir {
			walk(t, c, a.Ino, idle, visit)
		} else {
			visit(a.Ino)
		}
	}
}

func readFirstByte(t *testing.T, c *Client) func(inode.Ino) {
	return func(ino inode.Ino) {
		t.Helper()
		f, err := c.OpenFile(bg, ino, syscall.O_RDONLY)
		noError(t, err)
		if got := read(t, f, 0, 1); string(got) != "t" {
			t.Errorf("file %d begins with %q", ino, got)
		}
		noError(t, f.Close())
	}
}

const treeDirs, treeFiles = 20, 20 * 10

// makeTree has a mount, which then ends, make /new with treeDirs directories. It returns those and their files.
func makeTree(t *testing.T) (connect func() *Client, dirs, files []inode.Ino) {
	cl := startLongLeased(t, 2)
	maker, _ := cl.connectTwo()
	for i := range treeDirs {
		dir, err := maker.Make(bg, wire.Make{Parent: maker.Root(), Name: fmt.Sprint("d", i), What: inode.Dir, Mode: 0o755})
		noError(t, err)
		dirs = append(dirs, dir.Attr.Ino)
		for k := range treeFiles / treeDirs {
			_, f, err := maker.Create(bg, wire.Make{Parent: dir.Attr.Ino, Name: fmt.Sprint(k * 7), Mode: 0o644}, syscall.O_RDWR)
			noError(t, err)
			write(t, f, []byte("text"), 0)
			files = append(files, f.Ino())
			noError(t, f.Close())
		}
	}
	noError(t, maker.Close(bg))
	return func() *Client { return cl.connect(func(cfg *Config) { cfg.Path = "/new" }) }, dirs, files
}

func TestTreeIsFetchedAhead(t *testing.T) {
	connect, _, files := makeTree(t)
	c := connect()
	walk(t, c, c.Root(), watchPrefetch(c), readFirstByte(t, c))
	entries, hits := c.count("prefetched_entries"), c.count("block_hits")
	if entries < treeFiles*8/10 || hits < treeFiles*8/10 {
		t.Errorf("of %d files, %d entries and %d blocks were fetched ahead", len(files), entries, hits)
	}
}

// Files that were read would displace those that are still to be read.
func TestFetchedFilesLeaveTheCacheWhenRead(t *testing.T) {
	connect, _, _ := makeTree(t)
	c := connect()
	walk(t, c, c.Root(), watchPrefetch(c), func(ino inode.Ino) {
		f, err := c.OpenFile(bg, ino, syscall.O_RDONLY)
		noError(t, err)
		before := c.count("block_hits")
		if got := read(t, f, 0, 4); string(got) != "text" {
			t.Errorf("file %d has %q", ino, got)
		}
		if f.n.mu.Lock(); c.count("block_hits") > before && f.n.hasCached() {
			t.Errorf("file %d is still cached", ino)
		}
		f.n.mu.Unlock()
		noError(t, f.Close())
	})
	if hits := c.count("block_hits"); hits < treeFiles*8/10 {
		t.Errorf("only %d files were fetched ahead", hits)
	}
}

func TestModesOfATreeAreChangedAsync(t *testing.T) {
	connect, _, files := makeTree(t)
	c, other := connect(), connect()
	walk(t, c, c.Root(), watchPrefetch(c), func(ino inode.Ino) {
		_, err := c.SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
		noError(t, err)
	})
	if got := c.count("prefetched_rights"); got < treeFiles*8/10 {
		t.Errorf("W has come ahead on %d of %d files", got, len(files))
	}
	if ended, open := c.async.progress(); ended+open < treeFiles*8/10 {
		t.Errorf("only %d changes have kept their place among the async operations", ended+open)
	}
	for _, ino := range files {
		if a := attr(t, other, ino); a.Mode != 0o600 {
			t.Fatalf("another mount sees the mode %o", a.Mode)
		}
	}
}

func TestNamesOfATreeAreChangedAsync(t *testing.T) {
	connect, dirs, files := makeTree(t)
	c := connect()
	idle := watchPrefetch(c)
	walk(t, c, c.Root(), idle, func(ino inode.Ino) {
		i := slices.Index(files, ino)
		_, err := c.Link(bg, ino, dirs[i*treeDirs/treeFiles], fmt.Sprint("link", i))
		noError(t, err)
	})
	if ended, open := c.async.progress(); ended+open < treeFiles*8/10 {
		t.Errorf("%d of %d links were async", ended+open, treeFiles)
	}
	if got := c.count("prefetched_rights"); got <= treeFiles {
		t.Errorf("W has come ahead on %d of %d files and directories", got, treeFiles+treeDirs)
	}
	other := connect()
	for _, ino := range files {
		if a := attr(t, other, ino); a.Nlink != 2 {
			t.Fatalf("another mount sees %d links", a.Nlink)
		}
	}
}

func TestXattrsAndTargetsAreFetchedAhead(t *testing.T) {
	connect, dirs, files := makeTree(t)
	maker := connect()
	for i, ino := range files {
		noError(t, maker.SetXattr(bg, ino, "user.n", fmt.Append(nil, ino), 0, false))
		_, err := maker.Make(bg, wire.Make{Parent: dirs[i%treeDirs], Name: fmt.Sprint("l", i), What: inode.Symlink, Target: "t"})
		noError(t, err)
	}
	noError(t, maker.Close(bg))
	c, cached := connect(), 0
	walk(t, c, c.Root(), watchPrefetch(c), func(ino inode.Ino) {
		isFile := slices.Contains(files, ino)
		c.withNode(ino, func(n *node) {
			if value, _ := n.xattr("user.n"); n.target != nil || n.xattrs.listed && value != nil {
				cached++
			}
		})
		if !isFile {
			if target, err := c.Readlink(bg, ino); string(target) != "t" {
				t.Fatalf("link %d leads to %q: %v", ino, target, err)
			}
			return
		}
		names, err := c.ListXattr(bg, ino)
		noError(t, err)
		if value, err := c.GetXattr(bg, ino, "user.n"); string(names) != "user.n\x00" || string(value) != fmt.Sprint(ino) {
			t.Fatalf("file %d has the attribute %q with %q: %v", ino, names, value, err)
		}
	})
	if cached < 2*treeFiles*8/10 {
		t.Errorf("%d of %d inodes were fetched ahead", cached, 2*treeFiles)
	}
}

// A program stops in the middle of a tree. What lies ahead of it keeps its access times, other mounts keep their
// capabilities there, and their later changes show.
func TestPrefetchIsNotNoticed(t *testing.T) {
	const visited = treeFiles / 2
	connect, dirs, files := makeTree(t)
	c, other := connect(), connect()
	ahead, dir := files[:visited], dirs[treeDirs/2-2] // the listing has the youngest first
	before := map[inode.Ino]int64{dir: attr(t, other, dir).Atime}
	for _, ino := range ahead {
		before[ino] = attr(t, other, ino).Atime
	}
	list(t, c, c.Root())
	idle, readOne := watchPrefetch(c), readFirstByte(t, c)
	for i := range treeDirs / 2 {
		walk(t, c, dirs[treeDirs-1-i], idle, func(ino inode.Ino) {
			readOne(ino)
			_, err := c.SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
			noError(t, err)
		})
	}
	idle()
	if !c.table.has(ahead[visited-15]) || c.count("prefetched_bytes") == 0 {
		t.Fatal("nothing was fetched ahead")
	}
	if lost := other.count("recalled_rights"); lost != 0 {
		t.Errorf("the other mount has lost %d capabilities", lost)
	}
	c.sendAtimes(bg)
	third := connect()
	for ino, atime := range before {
		if attr(t, third, ino).Atime != atime {
			t.Errorf("the access time of inode %d has moved", ino)
		}
	}
	for _, ino := range ahead {
		f, err := other.OpenFile(bg, ino, syscall.O_WRONLY)
		noError(t, err)
		write(t, f, []byte("new"), 1)
		noError(t, f.Close())
		f, err = c.OpenFile(bg, ino, syscall.O_RDONLY)
		noError(t, err)
		if got := read(t, f, 0, 4); string(got) != "tnew" {
			t.Fatalf("file %d has %q", ino, got)
		}
		noError(t, f.Close())
	}
}

// walkSeries has a mount read the first files of a series that another has made, and returns both. Each step waits for
// the entries that are being fetched.
func walkSeries(t *testing.T, files, read int) (maker, walker *Client) {
	cl := startLongLeased(t, 2)
	maker, walker = cl.connectTwo()
	for i := range files {
		f := create(t, maker, fmt.Sprint("f", i, ".h5"))
		write(t, f, fmt.Append(nil, "text ", i), 0)
		_ = f.Close()
		_ = create(t, maker, fmt.Sprint("other", i)).Close()
	}
	noError(t, maker.Close(bg))
	maker = cl.connect(func(cfg *Config) { cfg.Path = "/new" })
	idle := watchPrefetch(walker)
	for i := range read {
		wantNumbered(t, walker, i, fmt.Sprint("text ", i))
		idle()
	}
	return maker, walker
}

func openNumbered(t *testing.T, c *Client, i int, flags uint32) *File {
	t.Helper()
	found, err := c.Lookup(bg, c.Root(), fmt.Sprint("f", i, ".h5"))
	if err != nil {
		t.Fatal(err)
	}
	f, err := c.OpenFile(bg, found.Attr.Ino, flags)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func wantNumbered(t *testing.T, c *Client, i int, want string) {
	t.Helper()
	f, got := openNumbered(t, c, i, 0), make([]byte, 100)
	defer f.Close()
	if n, err := f.ReadAt(bg, got, 0); err != nil || string(got[:n]) != want {
		t.Fatalf("file %d has %q (%v), want %q", i, got[:n], err, want)
	}
}

func TestSeriesIsFetchedAhead(t *testing.T) {
	const files = 200
	_, walker := walkSeries(t, files, files)
	if asked := walker.met.entryMiss.Get(); asked > files/10 {
		t.Errorf("%d lookups for %d files", asked, files)
	}
	if hits := walker.count("block_hits"); hits < files/2 {
		t.Errorf("%d of %d files were fetched ahead", hits, files)
	}
	if known := walker.table.size(); known > files+files/10 {
		t.Errorf("%d inodes were fetched for %d files", known, files)
	}
}

// TestSeriesIsCoherent: both mounts change files that were fetched ahead.
func TestSeriesIsCoherent(t *testing.T) {
	const read = 20
	maker, walker := walkSeries(t, 2*read, read)
	for i, c := range []*Client{maker, walker} {
		f := openNumbered(t, c, read+i, syscall.O_WRONLY)
		write(t, f, []byte("written"), 0)
		_ = f.Close()
		wantNumbered(t, walker, read+i, "written")
		name := fmt.Sprint("f", read+2+i, ".h5")
		if err := c.Remove(bg, c.Root(), name, false); err != nil {
			t.Fatal(err)
		}
		if _, err := walker.Lookup(bg, walker.Root(), name); !errors.Is(err, status.NotFound) {
			t.Errorf("%s was removed: %v", name, err)
		}
	}
}
