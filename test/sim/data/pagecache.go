package data

import (
	"bytes"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
)

// pageCache is what the kernel of a mount's host has of a file, and shows to programs without asking the mount. Reads
// and writes fill it. It knows nothing of capabilities: only what client.Notifier would be told empties it.
//
// The promise is "no stale page": while the mount has its lease, the size and each clean page are those of the file.
// It is suspended only while the mount deals with a loss, and during a truncation by this kernel.
type pageCache struct {
	pages   []*cachedPage // the oldest first
	size    uint64
	sized   bool
	shared  bool // the size is only how far the file reaches at least, and the kernel asks before it goes by it
	version int  // rises with each write and invalidation: a read that one of them overtakes leaves nothing
	dormant bool // the file was closed without R, so no program reaches the pages before the mount has validated them
	late    int  // invalidations under way for what is stale already
}

type cachedPage struct {
	off   uint64
	dirty bool // changed through a mapping
	bytes page // zeros behind the end of the file
}

// mostPages are cached of one file.
const mostPages = 16

func (c *pageCache) find(off uint64) *cachedPage {
	for _, g := range c.pages {
		if g.off == off {
			return g
		}
	}
	return nil
}

// fill takes in the size of the file, and the pages that p covers.
func (c *pageCache) fill(off uint64, p []byte, size uint64) {
	c.size, c.sized, c.shared = size, true, false
	end := off + uint64(len(p))
	for at := (off + pageSize - 1) &^ (pageSize - 1); at < end && min(at+pageSize, size) <= end; at += pageSize {
		if len(c.pages) < mostPages && c.find(at) == nil {
			g := &cachedPage{off: at}
			copy(g.bytes[:], p[at-off:])
			c.pages = append(c.pages, g)
		}
	}
}

// write takes in what a program has written. The pages count as clean, whatever becomes of the write.
func (c *pageCache) write(off uint64, p []byte, size uint64) {
	c.version++
	for _, g := range c.pages {
		if from := max(off, g.off); from < min(off+uint64(len(p)), g.off+pageSize) {
			copy(g.bytes[from-g.off:], p[from-off:])
		}
	}
	c.fill(off, p, size)
}

// empty drops everything at once.
func (c *pageCache) empty() { *c = pageCache{version: c.version + 1, late: c.late} }

// invalidate is client.Notifier's Data. It takes time. The kernel writes a dirty page before it drops it; package fuse
// answers that write at once, and carries it out when W can be had.
func (f *file) invalidate() {
	m, c := f.m, &f.cache
	if c.sized {
		m.w.Sleep(m.w.Rare(seed.Ms / 2))
		m.w.Notef("%s: the kernel drops %d pages of file %d", m.host, len(c.pages), f.ino)
	}
	f.launder(c.pages)
	c.empty()
}

// setAside follows the loss of R, and a close.
func (f *file) setAside() { f.cache.dormant = f.cache.dormant || f.life.Opens() == 0 && !f.known }

// Outdated stands for the next open, in which the kernel drops the pages of a closed file.
func (f fileOwner) Outdated() {
	if c := &f.cache; c.dormant {
		f.m.w.stats.Kept[f.m.w.after].Rejected += len(c.pages)
		c.empty()
	}
}

// Learned lets programs reach the pages that Outdated has left.
func (f fileOwner) Learned(bool) {
	if c := &f.cache; c.dormant {
		f.m.w.stats.Kept[f.m.w.after].Reused += len(c.pages)
		c.dormant = false
	}
}

// invalidateChunk is invalidate for the pages of one chunk.
func (f *file) invalidateChunk(index uint32) {
	c := &f.cache
	f.m.w.Sleep(f.m.w.Rare(seed.Ms / 2))
	outside := func(g *cachedPage) bool { return g.off/chunk.Size != uint64(index) }
	f.launder(slices.DeleteFunc(slices.Clone(c.pages), outside))
	c.pages = slices.DeleteFunc(c.pages, func(g *cachedPage) bool { return !outside(g) })
	c.version++
}

// launder has the dirty ones of some pages written.
func (f *file) launder(pages []*cachedPage) {
	m := f.m
	for _, g := range pages {
		if g.dirty {
			g.dirty = false
			m.w.stats.Laundered++
			m.busy++
			m.Go(func() {
				_ = f.writePage(g) // no program waits for it
				m.busy--
			})
		}
	}
}

// invalidateLater is for capabilities or writes that are lost. Nobody waits for it.
func (f *file) invalidateLater() {
	c := &f.cache
	if !c.sized {
		c.empty()
		return
	}
	c.late++
	f.m.Go(func() {
		f.invalidate()
		c.late--
	})
}

// store changes a page through a mapping, which needs no capability, and has it written a little later.
func (f *open) store() error {
	w, c := f.m.w, &f.cache
	off := f.place() &^ (pageSize - 1)
	if len(c.pages) > 0 && !c.dormant && w.One(2) {
		off = pick(w, c.pages).off
	} else if err := f.look(off, pageSize); err != nil {
		return err
	}
	g := c.find(off)
	if g == nil || g.dirty {
		return nil
	}
	g.dirty = true
	copy(g.bytes[:], w.bytes(pageSize))
	if w.Sleep(w.Between(0, w.plan.think)); c.find(off) != g {
		return nil
	}
	c.pages = slices.DeleteFunc(c.pages, func(o *cachedPage) bool { return o == g })
	if err := f.writePage(g); err != nil {
		return err
	}
	return f.complaint()
}

// writePage writes a page that a mapping has changed, but not behind the end of the file.
func (f *file) writePage(g *cachedPage) error {
	if err := f.enterToWrite(); err != nil {
		return err
	}
	defer f.leaveWritten()
	if f.check(); g.off < f.attr.Size {
		f.write1(g.off, g.bytes[:min(f.attr.Size-g.off, pageSize)])
	}
	return nil
}

// coherent reports whether the promise holds for the file's cache now.
func (f *file) coherent() bool {
	return f.cache.sized && !f.cache.dormant && f.m.alive() && !f.life.Freed() && f.cache.late == 0 && !f.data.Stranded() && f.timing == 0
}

// checkCaches compares what each kernel has of a file with the truth.
func (w *world) checkCaches(ino inode.Ino) {
	t := w.truth.files[ino]
	var want page
	for _, m := range w.mounts {
		f := m.files[ino]
		if f == nil || !f.coherent() {
			continue
		}
		doubt := slices.ContainsFunc(t.open, (*change).doubtful)
		if !f.cache.shared && !t.sizeMayBe(f.cache.size, doubt) {
			w.Failf("%s: stale size: the kernel has %d for file %d, not %d", m.host, f.cache.size, ino, t.size)
		}
		for _, g := range f.cache.pages {
			w.stats.Pages++
			if t.read(g.off, want[:]); g.dirty || g.bytes == want {
				continue
			}
			for i, b := range &g.bytes {
				if at := g.off + uint64(i); b != want[i] && !(doubt && t.may(at, b)) {
					w.Failf("%s: stale page: byte %d of file %d is %#02x, not %#02x", m.host, at, ino, b, want[i])
				}
			}
		}
	}
}

// cacheRead takes in what the mount has read. What the kernel has must agree with it, also where the truth is in doubt.
func (f *file) cacheRead(off uint64, p []byte, size uint64) {
	if c := &f.cache; f.coherent() {
		if c.size != size && !c.shared {
			f.m.w.Failf("%s: stale size: the kernel has %d for file %d, the mount %d", f.m.host, c.size, f.ino, size)
		}
		for _, g := range c.pages {
			from, to := max(off, g.off), min(off+uint64(len(p)), g.off+pageSize)
			if from < to && !g.dirty && !bytes.Equal(g.bytes[from-g.off:to-g.off], p[from-off:to-off]) {
				f.m.w.Failf("%s: stale page at %d of file %d: the mount reads other bytes", f.m.host, g.off, f.ino)
			}
		}
	}
	f.cache.fill(off, p, size)
}
