package ssd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/units"
)

// hangsAfter is how long one step of the supervisor may take.
const hangsAfter = 20 * time.Second

// connection is one attempt to use the SSD, from opening it to its first fault. It belongs to the supervisor's
// goroutine.
type connection struct {
	*SSD
	ctx  context.Context
	fail context.CancelCauseFunc

	disk   engine.Disk // nil: the SSD is not open
	served bool        // the logs were connected

	making   sync.WaitGroup // the goroutine that makes the cache
	hasCache atomic.Bool    // the cache is connected
}

// serve uses the SSD until it has a fault, which it returns. If suspect is set, as after an earlier fault, the SSD must
// pass a probe first.
func (c *connection) serve(suspect bool) error {
	if err := c.step("opening it", c.open); err != nil {
		return err
	}
	offer(c.verdict, nil)
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		var err error
		switch d := c.demand(); {
		case d.hard && !c.served:
			err = c.step("preparing it", func() error { return c.connect(len(d.dirs), suspect) })
		case d.hard, !d.known:
			if !c.served {
				c.setHealth(Health{State: checks.SSDOpening})
			}
		case c.served:
			err = errUnused // the next attempt frees the SSD's space
		default:
			err = c.step("freeing its space", c.rest)
		}
		if err != nil {
			return err
		}
		select {
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-c.news:
		case <-c.reload: // consume it, or it would skip the pause after a later fault
			if c.ctx.Err() != nil {
				offer(c.reload, struct{}{})
			}
		case <-tick.C:
			if err := c.step("listing its files", c.check); err != nil {
				return err
			}
		}
	}
}

// step runs work that may wait for the SSD, and fails the SSD if that takes too long.
func (c *connection) step(what string, work func() error) error {
	hangs := time.AfterFunc(hangsAfter, func() { c.fail(fmt.Errorf("it hangs: %s has not ended after %v", what, hangsAfter)) })
	defer hangs.Stop()
	return cmp.Or(work(), c.ctx.Err())
}

// open opens the SSD, and finds the mistakes in the settings.
func (c *connection) open() (err error) {
	at := c.cfg.Location
	disk, err := at.Open(c.demand().dirs)
	if err != nil {
		return err
	}
	c.disk = disk
	r, err := measure(disk)
	switch {
	case errors.Is(err, errHoldsStore):
		return at.Refuse(err)
	case err != nil:
		return err
	case c.cfg.Size > r.total && r.own == 0 && !at.Known(): // a known SSD was replaced by a smaller one
		return Refusal{fmt.Errorf("it has room for %s, not for %s; set a smaller chunkd.ssd-size", bytes(r.free), bytes(c.cfg.Size))}
	}
	at.Remember()
	return nil
}

func bytes(n int64) string { return units.Bytes(uint64(n)) }

// rest removes the cache file of an SSD that no disk needs, to free its space. The logs stay: their disks may come
// back.
func (c *connection) rest() error {
	if c.setHealth(Health{checks.SSDUnused, errUnused}) {
		c.cfg.Log.Warn(`chunkd.ssd serves hard disks only; if this server has some, set chunkd.disk-kind = "hdd"`)
	}
	return c.remove(cacheName)
}

// remove removes a file if there is one.
func (c *connection) remove(name string) error {
	if err := c.disk.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// connect divides the SSD's space for the given number of disks, and connects the logs. The cache is connected in the
// background.
func (c *connection) connect(disks int, suspect bool) error {
	r, err := measure(c.disk)
	if err != nil {
		return err
	}
	l, err := plan(&c.cfg, r, disks)
	if err != nil {
		return err
	}
	if l.logsIn(r.ranges...) < l.disks {
		if err := c.remove(cacheName); err != nil {
			return err
		}
		r.cache = 0
	}
	if suspect {
		if err := c.probe(); err != nil {
			return err
		}
	}
	c.served = true
	c.Logs.Connect(c.ctx, c.fail, c.disk, l.log)
	c.setHealth(Health{State: checks.SSDOK})
	c.cfg.Log.Info("SSD serves", "log", bytes(l.log*l.disks), "cache", bytes(l.cache))
	c.making.Go(func() {
		if err := c.connectCache(l, r); err != nil {
			c.fail(err)
		}
	})
	return nil
}

// connectCache connects the cache to its existing file if the size still suits the layout, or else to a new file.
func (c *connection) connectCache(l layout, r room) (err error) {
	cfg := ssdcache.Config{Same: l.suits(r.cache), Daily: cmp.Or(c.cfg.Daily, r.total)}
	if cfg.Same {
		cfg.File, err = c.disk.Open(cacheName)
	} else if err = c.remove(cacheName); err == nil {
		cfg.File, err = c.createCache(l)
	}
	if err != nil || cfg.File == nil {
		return err
	}
	c.Cache.Connect(c.ctx, c.fail, cfg)
	c.hasCache.Store(true)
	return nil
}

// createCache makes the largest file, up to the planned size, that leaves room for the logs which are yet to be made. It
// returns nil if there is no room for a cache.
func (c *connection) createCache(l layout) (engine.File, error) {
	for most := l.cache; c.ctx.Err() == nil; {
		missing := l.disks - int64(c.Logs.Stats().Logs)
		ranges, err := freeRanges(c.disk)
		if err != nil {
			return nil, err
		}
		size := wholeRegions(min(most, l.largestBeside(missing, ranges)-overhead(l.cache)))
		if size < l.cache {
			c.cfg.Log.Warn("the SSD has no room in one piece for all of the read cache", "room", bytes(max(size, 0)), "of", bytes(l.cache))
		}
		if size < ssdcache.MinSize {
			break
		}
		f, err := createUncleared(c.disk, cacheName, size)
		if healthOf(err).State != checks.SSDFull {
			return f, err
		}
		most = size - size/16 // a log or another program has taken the space meanwhile
	}
	return nil, nil
}

// createUncleared creates a file, without zeroing it if the disk can skip that.
func createUncleared(disk engine.Disk, name string, size int64) (engine.File, error) {
	if whole, ok := disk.(engine.Contiguous); ok {
		return whole.CreateUncleared(name, size)
	}
	return disk.Create(name, size)
}

// check finds out whether a start after a crash would find the files that are in use.
func (c *connection) check() error {
	if err := c.cfg.Location.Check(); err != nil || !c.served {
		return err
	}
	if c.Logs.Check(); !c.hasCache.Load() {
		return nil
	}
	names, err := c.disk.List()
	if err == nil && !slices.Contains(names, cacheName) {
		err = fmt.Errorf("%w: %s", wal.ErrDeleted, cacheName)
	}
	return err
}

// close waits until nothing uses the SSD any more, however long that takes: a write or a removal that hangs must not
// hit a file of the next connection.
func (c *connection) close() {
	if c.disk == nil {
		return
	}
	c.making.Wait()
	c.Cache.Disconnect()
	c.Logs.Disconnect()
	if err := c.disk.Close(); err != nil {
		c.cfg.Log.Warn("SSD is not closed in good order", "err", err)
	}
}
