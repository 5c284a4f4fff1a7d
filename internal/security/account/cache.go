package account

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	refreshAfter = 10 * time.Minute // names change, and a directory server that was down comes back
	mostCached   = 1 << 17
)

// Cache gives names to a daemon that must not wait for a directory server: it looks them up in the background.
type Cache struct {
	open func() *Database

	mu      sync.Mutex
	names   map[uint32]cached
	wanted  map[uint32]bool
	running bool
}

type cached struct {
	name string
	at   time.Time
}

// NewCache makes a Cache of Users or Groups.
func NewCache(open func() *Database) *Cache {
	return &Cache{open: open, names: map[uint32]cached{}, wanted: map[uint32]bool{}}
}

// Name returns the cached name of an ID without waiting; "": it has none, or the name is not known yet.
func (c *Cache) Name(id uint32) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.names[id]
	if ok && time.Since(e.at) < refreshAfter {
		return e.name
	}
	if len(c.names) >= mostCached {
		clear(c.names)
	}
	c.names[id], c.wanted[id] = cached{e.name, time.Now()}, true
	if !c.running {
		c.running = true
		go c.fetch()
	}
	return e.name
}

// fetch looks up the IDs in c.wanted, until none are left.
func (c *Cache) fetch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.wanted) > 0 {
		ids, d := slices.Collect(maps.Keys(c.wanted)), c.open()
		clear(c.wanted)
		c.mu.Unlock()
		d.Prefetch(ids)
		c.mu.Lock()
		for id, name := range d.names {
			if name != "" || !d.failed {
				c.names[id] = cached{name, time.Now()}
			}
		}
	}
	c.running = false
}
