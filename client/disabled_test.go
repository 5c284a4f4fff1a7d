package client

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
)

// Each optimisation works while all others are disabled, but for those that it needs, and not while it is itself.
func TestOptimisationsCanBeDisabled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		which, needs optim.Set
		works        func(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino, idle func()) bool
	}{
		"entries":    {optim.PrefetchEntries, 0, lookupsFetchAhead},
		"bytes":      {optim.PrefetchBytes, 0, readsFetchAhead},
		"W":          {optim.PrefetchW, optim.Async, removalsClaimAhead},
		"read-ahead": {optim.ReadAhead, 0, streamReadsAhead},
		"async":      {optim.Async, 0, removalIsAsync},
	} {
		t.Run(name, func(t *testing.T) {
			cl := startLongLeased(t, 1)
			dirs, files := linkedDirs(t, cl, 3, 16)
			filler := cl.connect(nil)
			for _, ino := range files {
				f, err := filler.OpenFile(bg, ino, syscall.O_WRONLY)
				noError(t, err)
				write(t, f, []byte("text"), 0)
				noError(t, f.Close())
			}
			noError(t, filler.Close(bg))
			for i, disabled := range []optim.Set{c.which, optim.All &^ c.which &^ c.needs} {
				mount := cl.connect(func(cfg *Config) { cfg.disabled, cfg.Path = disabled, fmt.Sprint("/d", i) })
				idle := watchPrefetch(mount)
				if works := c.works(t, mount, dirs[i], files, idle); works == disabled.Has(c.which) {
					t.Errorf("disabled: %v; it works: %v", disabled, works)
				}
				noError(t, mount.Close(bg))
			}
		})
	}
}

func lookupsFetchAhead(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino, idle func()) bool {
	for i := range files {
		_, err := c.Lookup(bg, dir, fmt.Sprint(i))
		noError(t, err)
		idle()
	}
	return c.count("prefetched_entries") > 0
}

func readsFetchAhead(t *testing.T, c *Client, dir inode.Ino, _ []inode.Ino, idle func()) bool {
	walk(t, c, dir, idle, readFirstByte(t, c))
	return c.count("prefetched_bytes") > 0
}

func removalsClaimAhead(t *testing.T, c *Client, dir inode.Ino, _ []inode.Ino, idle func()) bool {
	list(t, c, dir)
	attr(t, c, dir)
	for i := range 4 {
		noError(t, c.Remove(bg, dir, fmt.Sprint(i), false))
		idle()
	}
	return c.count("prefetched_rights") > 0
}

func streamReadsAhead(t *testing.T, c *Client, _ inode.Ino, _ []inode.Ino, _ func()) bool {
	f, p := create(t, c, "stream"), make([]byte, 128<<10)
	defer f.Close()
	write(t, f, []byte("end"), 8<<20)
	for i := range 8 {
		_, err := f.ReadAt(bg, p, int64(i*len(p)))
		noError(t, err)
	}
	return c.count("read_ahead_blocks") > 0
}

func removalIsAsync(t *testing.T, c *Client, dir inode.Ino, _ []inode.Ino, _ func()) bool {
	list(t, c, dir)
	attr(t, c, dir)
	noError(t, c.Remove(bg, dir, "0", false))
	return c.met.early.Get() > 0
}
