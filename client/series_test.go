package client

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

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

// walkSeries has a mount read the first files of a series that another has made, and returns both. Each step waits for
// the entries that are being fetched.
func walkSeries(t *testing.T, files, read int) (maker, walker *Client) {
	maker, walker = startCluster(t, 2, false).connectTwo()
	for i := range files {
		f := create(t, maker, fmt.Sprint("f", i, ".h5"))
		write(t, f, fmt.Append(nil, "text ", i), 0)
		_ = f.Close()
		_ = create(t, maker, fmt.Sprint("other", i)).Close()
	}
	maker.Deliver(bg)
	for i := range read {
		wantNumbered(t, walker, i, fmt.Sprint("text ", i))
		eventually(t, "the entries are there", func() (there bool) {
			walker.withNode(walker.Root(), func(n *node) {
				w := n.dir.numbered.window
				there = w == nil || !w.busy
			})
			return there
		})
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
