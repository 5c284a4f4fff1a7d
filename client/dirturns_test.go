package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/latency"
	"github.com/varvefs/varve/wire"
)

// makeExclusive looks a name up and creates it, as the kernel does for O_EXCL.
func makeExclusive(c *Client, name string) error {
	if _, err := c.Lookup(bg, c.Root(), name); !errors.Is(err, status.NotFound) {
		return errors.Join(err, status.Exists)
	}
	_, f, err := c.Create(bg, wire.Make{Parent: c.Root(), Name: name, Mode: 0o644}, syscall.O_EXCL)
	if err != nil {
		return err
	}
	return f.Close()
}

// Mounts fill one directory until each has made names in a turn without a request. Each also tries the name that
// another has made last, which no filter may deny.
func TestMountsTakeTurnsInADirectory(t *testing.T) {
	const mounts, unasked = 3, 10
	cluster := startCluster(t, 2, false)
	var clients []*Client
	for range mounts {
		clients = append(clients, cluster.connect(nil))
	}
	var all sync.WaitGroup
	var made, served atomic.Int64
	var last [mounts]atomic.Pointer[string]
	end := time.Now().Add(latency.Bound(10 * time.Second))
	for rank, c := range clients {
		all.Go(func() {
			root := c.begin(c.Root())
			defer root.unpin()
			for i, local := 0, 0; served.Load() < mounts && !t.Failed(); i++ {
				name, misses, early := fmt.Sprint(rank, ".", i), c.met.entryMiss.Get(), c.met.early.Get()
				if err := makeExclusive(c, name); err != nil || time.Now().After(end) {
					t.Errorf("mount %d has made %d names, %d without a request: %v", rank, i, local, err)
				}
				made.Add(1)
				last[rank].Store(&name)
				root.mu.Lock()
				filtered := root.dir.filter != nil && root.can(inode.W)
				root.mu.Unlock()
				if !filtered || misses != c.met.entryMiss.Get() || early == c.met.early.Get() {
					continue
				}
				if local++; local == unasked {
					served.Add(1)
				}
				if theirs := last[(rank+1)%mounts].Load(); theirs != nil && !errors.Is(makeExclusive(c, *theirs), status.Exists) {
					t.Errorf("mount %d does not see %s", rank, *theirs)
				}
			}
		})
	}
	all.Wait()
	for _, c := range clients {
		names, size := len(listAttrs(t, c, c.Root())), attr(t, c, c.Root()).Size
		if int64(names) != made.Load() || int64(size) != made.Load() || c.met.spoilt.Get() > 0 {
			t.Errorf("%d names, size %d; %d were made, and %d refused later", names, size, made.Load(), c.met.spoilt.Get())
		}
	}
}

func TestFilterEndsWithAnotherMountsChange(t *testing.T) {
	cluster := startCluster(t, 2, false)
	looker, maker := cluster.connect(nil), cluster.connect(nil)
	root := looker.begin(looker.Root())
	defer root.unpin()
	if _, err := looker.Lookup(bg, looker.Root(), "other"); !errors.Is(err, status.NotFound) {
		t.Fatal(err)
	}
	root.mu.Lock()
	root.dir.filter = wire.NewNameFilter(0)
	root.mu.Unlock()
	noError(t, makeExclusive(maker, "new"))
	if _, err := looker.Lookup(bg, looker.Root(), "new"); err != nil {
		t.Error(err)
	}
}

// W may come while a create waits for the master. A second create of that name must not be answered from the cache.
func TestChangesOfOneNameFollowEachOther(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	dir := alone(t, c, "d")
	p := c.begin(dir)
	defer p.unpin()
	noError(t, p.lockName(bg, "x")) // as the first create has
	ctx, cancel := context.WithTimeout(bg, 20*time.Millisecond)
	defer cancel()
	other, err := c.Make(bg, wire.Make{Parent: dir, Name: "y", What: inode.File})
	noError(t, err)
	_, made := c.Make(ctx, wire.Make{Parent: dir, Name: "x", What: inode.File})
	_, linked := c.Link(ctx, other.Attr.Ino, dir, "x")
	if renamed := c.Rename(ctx, dir, "y", dir, "x", 0); made == nil || linked == nil || renamed == nil {
		t.Fatalf("beside another change of the name: %v, %v, %v", made, linked, renamed)
	}
	p.unlockName("x")
	noError(t, c.Rename(bg, dir, "y", dir, "x", 0))
	noError(t, c.Rename(bg, dir, "x", dir, "x", 0))
}
