package cache

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// A successor cannot just have the kernel forget everything. The kernel takes no size from the answer to a request that
// is older than a notification (grants.go), and many requests wait for a successor. So for each file that another
// mount may have changed, the Store knows whether there is anything to forget.

// savedInode is an inode's place in the Store. Guarded by Inode.mu.
type savedInode struct {
	key      memtable.Key
	record   *state.Cached // nil: a successor drops its pages
	empty    bool          // no READ was answered and no WRITE has come since all pages were dropped
	drops    int           // that are due or in work
	outdated bool          // as an earlier process has left it
}

// keep gives an inode a record.
func (t *Inodes) keep(o *Inode) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.saved.record == nil {
		o.saved.key, o.saved.record = t.Store.Cached.Add(o.cached())
	}
	o.save()
}

// release removes the records of an inode that is closed. A notification may still know it.
func (t *Inodes) release(o *Inode) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.saved.record != nil {
		o.saved.record = nil
		t.Store.Cached.Remove(o.saved.key)
	}
	if o.late.saved != nil {
		t.Store.LateWrites.Remove(o.late.key)
	}
}

func (o *Inode) cached() state.Cached {
	p, s := &o.pages, &o.saved
	c := state.Cached{
		Ino: o.ino, Doubted: o.size.Disturbed(), Attrs: o.grants.attrs != 0, Pages: !s.empty, Used: p.used,
		Dropping: s.drops > 0 || s.outdated,
	}
	if at := o.size.Suspect(); at != isize.Max {
		c.LastPage = at/PageSize*PageSize + PageSize
	}
	return c
}

// save brings the record up to date, field by field: a copy of the whole may clear it first. mu is held.
func (o *Inode) save() {
	if r := o.saved.record; r != nil {
		c := o.cached()
		r.Attrs, r.Pages, r.Used, r.Doubted, r.LastPage, r.Dropping = c.Attrs, c.Pages, c.Used, c.Doubted, c.LastPage, c.Dropping
	}
}

// savePages is save when the kernel gets pages.
func (o *Inode) savePages() {
	o.saved.empty = false
	o.save()
}

func (o *Inode) dropping(d int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.saved.drops += d
	o.save()
}

// Outdate has Finish drop the pages of an inode whose change a crash has interrupted. Nothing else runs yet.
func (t *Inodes) Outdate(ino inode.Ino) {
	if o := t.Get(ino); o != nil {
		o.saved.outdated, o.grants = true, anything()
		o.savePages()
	}
}

func (o *Inode) load(key memtable.Key, r *state.Cached) {
	p := &o.pages
	o.saved = savedInode{key: key, record: r, empty: !r.Pages, outdated: r.Dropping}
	if !r.Attrs {
		o.grants.attrs, o.grants.asked = 0, false
	}
	if r.Pages { // the page of the next WRITE may have been dropped and read again
		p.seq, p.dropped, p.fills = 1, 1, []fill{{WholeInode, 1}}
	} else {
		o.grants.pages = 0
	}
	if p.used = r.Used; r.LastPage != 0 {
		o.size.Inherit(r.LastPage - PageSize)
	}
}

// Pause says that no requests are read until end is called. Meanwhile the kernel holds pages for requests of which
// nothing is known, and so no drop is given up.
func (n *Invalidator) Pause() (end func()) {
	n.pauses.Add(1)
	return func() { n.pauses.Add(1) }
}

// Idle says whether nothing is left to do for answered requests but what Export passes on.
func (n *Invalidator) Idle() bool { return n.background.Load() == 0 }

// Export saves what the kernel has cached, and returns what else it has yet to forget. No request may be in work.
func (n *Invalidator) Export() *state.Handover {
	h := &state.Handover{Names: map[inode.Ino][]string{}, Sizes: map[inode.Ino][2]int64{}}
	for i := range n.Dirs.shards {
		s := &n.Dirs.shards[i]
		s.mu.Lock()
		for dir, e := range s.m {
			if len(e.queue) > 0 {
				h.Names[dir] = slices.Clone(e.queue)
			}
		}
		s.mu.Unlock()
	}
	for _, o := range n.Inodes.all() {
		if n.Inodes.keep(o); o.HasHandles() {
			low, high := o.Size().LockedBounds()
			h.Sizes[o.ino] = [2]int64{low, high}
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h.Attrs = slices.Collect(maps.Keys(n.again))
	return h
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
// It returns those whose postponed writes were lost with that process.
func (t *Inodes) Import(left *state.Handover) (lost []inode.Ino) {
	for _, o := range t.all() {
		o.saved.outdated = true
		if bounds, ok := left.Sizes[o.ino]; ok {
			o.size.InheritBounds(bounds[0], bounds[1])
		}
	}
	for key, r := range t.Store.Cached.All() {
		if o := t.Get(r.Ino); o != nil {
			o.load(key, r)
		} else {
			t.Store.Cached.Remove(key)
		}
	}
	t.Store.LoadOwners(func(ino inode.Ino) *state.LockOwners {
		if o := t.Get(ino); o != nil {
			return &o.Locks
		}
		return nil
	})
	for key, r := range t.Store.LateWrites.All() {
		o := t.Get(r.Ino)
		if o == nil {
			t.Store.LateWrites.Remove(key)
			continue
		}
		if o.late.key, o.late.saved = key, r; r.Pending {
			lost = append(lost, r.Ino)
		}
	}
	return lost
}

// Finish sends the notifications that an earlier process had begun, and drops the pages that may be outdated.
func (n *Invalidator) Finish(h *state.Handover) {
	for dir, names := range h.Names {
		n.Entry(dir, names...)
	}
	for _, ino := range h.Attrs {
		n.Attr(ino)
	}
	for _, o := range n.Inodes.all() {
		o.mu.Lock()
		outdated := o.saved.outdated
		o.mu.Unlock()
		if outdated {
			n.Data(o.ino)
			o.mu.Lock()
			o.saved.outdated = false
			o.save()
			o.mu.Unlock()
		}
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
