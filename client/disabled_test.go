package client

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/optim"
)

// Each optimisation works while all others are disabled, but for those that it needs, and not while it is itself.
func TestOptimisationsCanBeDisabled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		which, needs optim.Set
		works        func(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino) bool
	}{
		"statahead":   {optim.StatAhead, 0, walkFetchesAhead},
		"series":      {optim.Series, 0, seriesFetchesAhead},
		"link claims": {optim.LinkClaims, optim.Async, removalClaimsAhead},
		"read-ahead":  {optim.ReadAhead, 0, streamReadsAhead},
		"async":       {optim.Async, 0, removalIsAsync},
	} {
		t.Run(name, func(t *testing.T) {
			cl := startCluster(t, 1, false)
			dirs, files := linkedDirs(t, cl, 3, 2*walkMisses)
			for i, disabled := range []optim.Set{c.which, optim.All &^ c.which &^ c.needs} {
				mount := cl.connect(func(cfg *Config) { cfg.disabled, cfg.Path = disabled, fmt.Sprint("/d", i) })
				if works := c.works(t, mount, dirs[i], files); works == disabled.Has(c.which) {
					t.Errorf("disabled: %v; it works: %v", disabled, works)
				}
				noError(t, mount.Close(bg))
			}
		})
	}
}

// farAhead keeps a busy machine from looking like a pause of the program.
const farAhead = 1e15

func walkFetchesAhead(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino) (fetches bool) {
	for i := range files {
		_, err := c.Lookup(bg, dir, fmt.Sprint(i^1)) // no series
		noError(t, err)
		c.withNode(dir, func(n *node) { n.dir.walk.last, fetches = farAhead, fetches || n.dir.walk.listing != nil })
	}
	return fetches
}

func seriesFetchesAhead(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino) (fetches bool) {
	for i := range files {
		_, err := c.Lookup(bg, dir, fmt.Sprint(i))
		noError(t, err)
		c.withNode(dir, func(n *node) { fetches = fetches || n.dir.numbered.window != nil })
	}
	return fetches
}

func removalClaimsAhead(t *testing.T, c *Client, dir inode.Ino, files []inode.Ino) bool {
	list(t, c, dir)
	attr(t, c, dir)
	c.links.files, c.links.last = len(files), farAhead
	noError(t, c.Remove(bg, dir, "0", false))
	return c.links.files < len(files)
}

func streamReadsAhead(t *testing.T, c *Client, _ inode.Ino, _ []inode.Ino) bool {
	f, p := create(t, c, "stream"), make([]byte, 128<<10)
	defer f.Close()
	write(t, f, []byte("end"), 8<<20)
	for i := range 8 {
		_, err := f.ReadAt(bg, p, int64(i*len(p)))
		noError(t, err)
	}
	return c.count("read_ahead_blocks") > 0
}

func removalIsAsync(t *testing.T, c *Client, dir inode.Ino, _ []inode.Ino) bool {
	list(t, c, dir)
	attr(t, c, dir)
	noError(t, c.Remove(bg, dir, "0", false))
	return c.met.early.Get() > 0
}
