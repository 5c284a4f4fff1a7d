package client

import (
	"slices"
	"sync"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A new leader is told by name only of the active nodes. It gets a filter of all others, and asks for their list later.

// activeSet has the inodes of the active nodes. mu is a leaf.
type activeSet struct {
	mu   sync.Mutex
	inos map[inode.Ino]struct{}
}

func (s *activeSet) set(ino inode.Ino, active bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if active {
		s.inos[ino] = struct{}{}
	} else {
		delete(s.inos, ino)
	}
}

// noteActive follows each change of a node. mu is held.
func (n *node) noteActive() {
	if n.caps.Held() != 0 && !n.granted.Load() {
		n.granted.Store(true)
	}
	active := n.proto.Async.Any() || reconnect.MustName(wire.Held{Rights: n.caps.Held(), Open: n.life.InUse()})
	switch {
	case n.pins.Load() == 0: // the reply to a call that was given up; eviction may be reading n.active
		if active {
			n.c.table.active.set(n.ino, true)
		}
	case active != n.active:
		n.active = active
		n.c.table.active.set(n.ino, active)
	}
}

// allActive returns the active nodes, pinned.
func (t *table) allActive() []*node {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.active.mu.Lock()
	defer t.active.mu.Unlock()
	list := make([]*node, 0, len(t.active.inos))
	for ino := range t.active.inos {
		if n := t.nodes[ino]; n != nil {
			n.pins.Add(1)
			list = append(list, n)
		}
	}
	return list
}

// filter has every inode on which the mount or its kernel may rely on a capability.
func (t *table) filter() inode.Filter {
	t.mu.Lock()
	defer t.mu.Unlock()
	inos := slices.Grow(t.packedInos(), len(t.nodes)+len(t.evicted))
	for _, e := range t.evicted {
		inos = append(inos, e.ino)
	}
	for ino, n := range t.nodes {
		if n.granted.Load() {
			inos = append(inos, ino)
		}
	}
	f := inode.NewFilter(len(inos))
	for _, ino := range inos {
		f.Add(ino)
	}
	return f
}

// cached lists those inodes.
func (t *table) cached() (inos []inode.Ino) {
	t.c.shedding.Lock() // so that none is on its way back, or between the two lists
	defer t.c.shedding.Unlock()
	t.mu.Lock()
	inos = t.packedInos() // first, since they may become nodes or be evicted
	t.mu.Unlock()
	all := t.all()
	t.mu.Lock()
	for _, e := range t.evicted {
		inos = append(inos, e.ino)
	}
	t.mu.Unlock()
	for _, n := range all {
		n.mu.Lock()
		if n.caps.Held() != 0 && !n.proto.Async.Making { // the master would revoke what it does not know
			inos = append(inos, n.ino)
		}
		n.mu.Unlock()
		n.unpin()
	}
	return inos
}

// cachePager serves wire.ListCached.
type cachePager struct {
	mu sync.Mutex // taken before all other locks
	reconnect.Pager
}

func (c *Client) listCached(r *link.Request) {
	var m wire.ListCached
	err := r.Decode(&m)
	if r.Free(); err != nil {
		r.Fail(err)
		return
	}
	started := c.spawn(func() {
		c.pager.mu.Lock()
		defer c.pager.mu.Unlock()
		r.Reply(c.pager.Page(&m, c.table.cached), nil, nil)
	})
	if !started {
		r.Fail(status.Errorf(status.Closed, "the client is closed"))
	}
}
