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

// The master pauses time slices in a directory where they have fallen behind. So each attempt has a new directory.
func TestMountsTakeTurnsInADirectory(t *testing.T) {
	cluster := newCluster(t, 2, false) // not beside other tests: slices need a change every 100 ms
	maker, attempts := cluster.connect(nil), 0
	var unasked [3]atomic.Int64
	eventually(t, "each mount has made names in a turn without a request", func() bool {
		attempts++
		name := fmt.Sprint(attempts)
		mkdir(t, maker, maker.Root(), name)
		noError(t, maker.async.drain(bg))
		file := cluster.credential(wire.CredentialArgs{Name: "c" + name, Path: new("/" + name)})
		clients := []*Client{cluster.connect(func(cfg *Config) { cfg.Masters, cfg.Key, cfg.Credential = nil, nil, file })}
		for range len(unasked) - 1 {
			clients = append(clients, cluster.connect(func(cfg *Config) { cfg.Path = "/" + name }))
		}
		return fillInTurns(t, clients, unasked[:]) || t.Failed()
	})
}

// fillInTurns has mounts fill their root for some seconds, or until each has made enough names in a turn without a
// request, which it adds to unasked. Each also tries the name that another has made last, which no kept listing may deny.
func fillInTurns(t *testing.T, clients []*Client, unasked []atomic.Int64) (enough bool) {
	served := func() bool {
		for rank := range unasked {
			if unasked[rank].Load() < 10 {
				return false
			}
		}
		return true
	}
	var all sync.WaitGroup
	var made atomic.Int64
	last := make([]atomic.Pointer[string], len(clients))
	end := time.Now().Add(3 * time.Second)
	for rank, c := range clients {
		all.Go(func() {
			for i := 0; !served() && !t.Failed() && time.Now().Before(end); i++ {
				name, misses, early := fmt.Sprint(rank, ".", i), c.met.entryMiss.Get(), c.met.early.Get()
				if err := makeExclusive(c, name); err != nil {
					t.Errorf("mount %d has made %d names, %d without a request: %v", rank, i, unasked[rank].Load(), err)
				}
				made.Add(1)
				last[rank].Store(&name)
				if misses != c.met.entryMiss.Get() || early == c.met.early.Get() {
					continue
				}
				unasked[rank].Add(1)
				if theirs := last[(rank+1)%len(last)].Load(); theirs != nil && !errors.Is(makeExclusive(c, *theirs), status.Exists) {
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
	return served()
}

// W may come while a create waits for the master. A second create of that name must not be answered from the cache.
func TestChangesOfOneNameFollowEachOther(t *testing.T) {
	c := startCluster(t, 1, false).connect(nil)
	dir := alone(t, c, "d")
	p := c.begin(dir)
	defer p.unpin()
	noError(t, p.proto.LockName(bg, "x")) // as the first create has
	ctx, cancel := context.WithTimeout(bg, 20*time.Millisecond)
	defer cancel()
	other, err := c.Make(bg, wire.Make{Parent: dir, Name: "y", What: inode.File})
	noError(t, err)
	_, made := c.Make(ctx, wire.Make{Parent: dir, Name: "x", What: inode.File})
	_, linked := c.Link(ctx, other.Attr.Ino, dir, "x")
	if renamed := c.Rename(ctx, dir, "y", dir, "x", 0); made == nil || linked == nil || renamed == nil {
		t.Fatalf("beside another change of the name: %v, %v, %v", made, linked, renamed)
	}
	p.proto.UnlockName("x")
	noError(t, c.Rename(bg, dir, "y", dir, "x", 0))
	noError(t, c.Rename(bg, dir, "x", dir, "x", 0))
}
