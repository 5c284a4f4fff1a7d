package cache

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Pause says that no requests are read until end is called. Meanwhile the kernel holds pages for requests of which
// nothing is known, and so no drop is given up.
func (n *Invalidator) Pause() (end func()) {
	n.pauses.Add(1)
	return func() { n.pauses.Add(1) }
}

// Idle says whether nothing is left to do for answered requests but what Export passes on.
func (n *Invalidator) Idle() bool { return n.background.Load() == 0 }

// Export returns what the kernel has cached, and has yet to forget. No request may be in work.
func (n *Invalidator) Export() *state.Handover {
	h := &state.Handover{Cached: map[inode.Ino]state.Cached{}, Names: map[inode.Ino][]string{}}
	for i := range n.Dirs.shards {
		s := &n.Dirs.shards[i]
		s.mu.Lock()
		for dir, e := range s.m {
			for name := range e.byName {
				h.Names[dir] = append(h.Names[dir], name)
			}
		}
		s.mu.Unlock()
	}
	for _, o := range n.Inodes.all() {
		o.export(h)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h.Attrs = slices.Collect(maps.Keys(n.again))
	return h
}

func (o *Inode) export(h *state.Handover) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := &o.pages
	c := state.Cached{NoAttrs: o.grants.attrs == 0, NoPages: o.grants.pages == 0, Mapped: p.used && p.cached == 0, Doubted: p.last.doubted}
	if p.last.cached {
		c.LastPage = p.last.end
	}
	if c != (state.Cached{}) {
		h.Cached[o.ino] = c
	}
	if o.running.Done != nil || o.dropping.Load() > 0 {
		h.Pages = append(h.Pages, o.ino)
	}
}

func (t *Inodes) all() (list []*Inode) {
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		list = slices.AppendSeq(list, maps.Values(s.m))
		s.mu.Unlock()
	}
	return list
}

// Import takes over what an earlier process knew of the inodes, which have been opened again. Nothing else runs yet.
// It returns their late writes, as that process has left them.
func (t *Inodes) Import(h *state.Handover) map[inode.Ino]state.LateWrites {
	for _, o := range t.all() {
		c, p := h.Cached[o.ino], &o.pages
		if c.NoAttrs {
			o.grants.attrs, o.grants.asked = 0, false
		}
		if c.NoPages {
			o.grants.pages = 0
		} else { // the page of the next WRITE may have been dropped and read again
			p.seq, p.dropped, p.fills = 1, 1, []fill{{WholeInode, 1}}
		}
		p.used, p.last = c.Mapped || p.cached > 0, lastPage{c.Doubted, c.LastPage, c.LastPage != 0}
	}
	t.Store.LoadOwners(func(ino inode.Ino) *state.LockOwners {
		if o := t.Get(ino); o != nil {
			return &o.Locks
		}
		return nil
	})
	left := map[inode.Ino]state.LateWrites{}
	for key, r := range t.Store.LateWrites.All() {
		o := t.Get(r.Ino)
		if o == nil {
			t.Store.LateWrites.Remove(key)
			continue
		}
		if o.late.key, o.late.saved, left[r.Ino] = key, r, *r; r.Unreported {
			o.late.err = status.IO
		}
	}
	return left
}

// Finish sends the notifications that an earlier process had begun.
func (n *Invalidator) Finish(h *state.Handover) {
	for dir, names := range h.Names {
		for _, name := range names {
			n.Entry(dir, name)
		}
	}
	for _, ino := range h.Attrs {
		n.Attr(ino)
	}
	for _, ino := range h.Pages {
		n.Data(ino)
	}
}

// Park notes that the kernel holds the pages of s for a request that waits for a client.
func (o *Inode) Park(s Span) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pages.parked = append(o.pages.parked, s)
}

// Connected says that there is a client, which knows of the late writes that an earlier process has lost.
func (t *Inodes) Connected() {
	for _, o := range t.all() {
		o.mu.Lock()
		if o.pages.parked = nil; o.late.saved != nil {
			o.late.saved.Pending = o.late.done != nil
		}
		o.mu.Unlock()
	}
}
