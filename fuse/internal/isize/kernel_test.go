package isize_test

import "github.com/varvefs/varve/fuse/internal/isize"

// Linux's rules for the size, mode and pages of a FUSE inode without the write-back cache, from 5.2 to 7.3, with
// preemption between any two steps. Each function names the one of the kernel that it stands for. Read-ahead, large
// folios and writes of several requests are left out.

type kernel struct {
	size     int64 // i_size
	mode     uint32
	valid    bool    // the attributes have not timed out
	unstable bool    // FUSE_I_SIZE_UNSTABLE
	frozen   bool    // FUSE_NOWRITE
	owner    *thread // of i_rwsem
	rootBusy bool    // the lock of the mount's root is held
	pages    [pages]page
}

type page struct {
	bytes    *[pageSize]uint8
	uptodate bool
	locked   bool
	writing  bool // under write-back
	dirty    bool
}

func (p *page) free() bool { return !p.locked && !p.writing }

func newPage() page { return page{bytes: new([pageSize]uint8)} }

func (w *world) page(at int64) *page { return &w.kernel.pages[at/pageSize] }

// bump raises attr_version.
func (w *world) bump() {
	w.kernel.valid = false
	for _, t := range w.threads {
		t.overtaken = true
	}
}

// invalidate is invalidate_inode_pages2_range. Readers keep the pages that they hold.
func (w *world) invalidate(t *thread, from, to int64) {
	for at := from / pageSize * pageSize; at < min(to, fileMax); at += pageSize {
		if p := w.page(at); p.uptodate || p.locked {
			t.await("drops a page", func() bool { return !p.locked })
			if p.locked = true; p.writing {
				t.await("waits for the write-back", func() bool { return !p.writing })
			}
			w.writePage(t, at)
			*p = newPage()
		}
	}
}

// writePage writes a dirty page up to the size, and clears its rest. Programs store the value that is there.
func (w *world) writePage(t *thread, first int64) {
	k, p := &w.kernel, w.page(first)
	if !p.dirty {
		return
	}
	if p.dirty, p.writing = false, true; k.frozen {
		t.await("waits for the truncation", func() bool { return !k.frozen })
	}
	for i := first; i < first+pageSize; i++ {
		if i >= k.size {
			p.bytes[i-first] = 0
		} else if i < w.file.size {
			w.check(w.file.ever[i]&(1<<p.bytes[i-first]) != 0 || k.owner != nil && p.bytes[i-first] != 0, wrongStore)
		}
	}
	w.serveWriteBack(t, first, min(k.size, first+pageSize))
	t.step("ends the write-back")
	p.writing = false
}

func (w *world) unlocked(from, to int64) bool {
	return from >= to || w.page(from).free() && w.page(to-1).free()
}

// clearPages is truncate_pagecache_range, for pages that are unlocked.
func (w *world) clearPages(from, to int64) {
	for i := from; i < to; i++ {
		if i%pageSize == 0 && i+pageSize <= to {
			*w.page(i) = newPage()
		}
		w.page(i).bytes[i%pageSize] = 0
	}
}

// clearFrom is truncate_pagecache.
func (w *world) clearFrom(t *thread, size int64) {
	t.await("clears past the size", func() bool { return w.unlocked(size, fileMax) })
	w.clearPages(size, fileMax)
}

func (w *world) lockInode(t *thread) {
	t.await("locks the inode", func() bool { return w.kernel.owner == nil })
	w.kernel.owner = t
}

// notifyInode is fuse_reverse_inval_inode.
func (w *world) notifyInode(t *thread, off, length int64) {
	t.step("invalidates the attributes")
	if w.bump(); off >= 0 {
		w.invalidate(t, off, pick(length > 0, off+length, fileMax))
	}
}

// notifyStore is fuse_notify_store of a last byte that cannot be read.
func (w *world) notifyStore(t *thread, size int64) {
	if t.step("raises the size"); size > w.kernel.size {
		w.kernel.size = size
		w.bump()
	}
	t.await("fails to store", func() bool { return !w.page(size - 1).locked })
}

// getattr is fuse_do_getattr and fuse_change_attributes.
func (w *world) getattr(t *thread, forRead bool) error {
	t.overtaken = false
	a := w.serveGetAttr(t, forRead)
	k := &w.kernel
	if t.step("takes the attributes, unless they are overtaken"); a.err != nil || t.overtaken || k.unstable {
		return a.err
	}
	old := k.size
	w.bump()
	if k.size, k.mode, k.valid = a.size, a.mode, a.valid; old != a.size {
		w.clearFrom(t, a.size)
	}
	return nil
}

// update is fuse_update_attributes, at the beginning of a call.
func (w *world) update(t *thread, forRead bool) {
	if w.begin(t); !w.kernel.valid {
		_ = w.getattr(t, forRead)
	}
}

// setattr is fuse_do_setattr.
func (w *world) setattr(t *thread, kind isize.Kind) {
	k := &w.kernel
	if w.lockInode(t); kind == isize.Truncate {
		t.await("stops write-backs", func() bool { return !w.page(0).writing })
		k.frozen, k.unstable = true, true
	}
	a := w.serveSetAttr(t, kind)
	t.step("takes the attributes")
	old := k.size
	k.size, k.mode, k.frozen = a.size, a.mode, false
	if w.bump(); old != a.size {
		w.clearFrom(t, min(old, a.size))
		w.invalidate(t, 0, fileMax)
	}
	t.step("unlocks the inode")
	k.owner, k.unstable = nil, false
}

// getPage is filemap_get_pages and fuse_read_folio. It returns false at the kernel's end of the file, and after an error.
func (w *world) getPage(t *thread, pos int64) bool {
	k, p := &w.kernel, w.page(pos)
	t.await("looks for the page", func() bool { return pos >= k.size || p.uptodate || !p.locked })
	if pos >= k.size {
		w.check(pos >= t.least, wrongSize)
		return false
	}
	if !p.uptodate {
		p.locked, t.overtaken = true, false
		bytes, end, ok := w.serveRead(t, pos)
		t.step("takes the page, and a short READ unless it is overtaken")
		p.locked = false
		if w.check(ok, interrupted); !ok {
			return false
		}
		if end < pos+pageSize && end < k.size && !t.overtaken && !k.unstable {
			k.size = end
			w.bump()
		}
		*p.bytes, p.uptodate = bytes, true
	}
	t.holds = p.bytes
	return true
}

// copyOut is filemap_read or filemap_splice_read of one page.
func (w *world) copyOut(t *thread, pos int64) {
	if !w.getPage(t, pos) {
		return
	}
	t.step("copies up to the size")
	for i := pos; i < min(pos+pageSize, w.kernel.size); i++ {
		w.shown[i] |= 1 << t.holds[i-pos]
	}
	w.check(w.kernel.size >= min(pos+pageSize, t.least), wrongSize)
}

const atEnd = -1

// write is fuse_perform_write of one byte. An append goes to the kernel's size.
func (w *world) write(t *thread, off int64) {
	w.lockInode(t)
	old := w.kernel.size
	pos := pick(off == atEnd, old, off)
	p := w.page(pos)
	w.kernel.unstable = pos >= old
	t.await("clears a hole, and copies into the page", func() bool { return p.free() && w.unlocked(old, pos) })
	w.clearPages(old, pos)
	keeps := !p.uptodate
	if p.locked = keeps; !keeps {
		p.bytes[pos%pageSize] = t.value()
	}
	if w.serveWrite(t, pos, off == atEnd, false); keeps {
		t.step("unlocks the page")
		p.locked = false
	}
	w.endWrite(t, pos+1)
}

// writeDirect is fuse_direct_write_iter.
func (w *world) writeDirect(t *thread, off int64) {
	w.lockInode(t)
	pos := pick(off == atEnd, w.kernel.size, off)
	w.serveWrite(t, pos, off == atEnd, true)
	w.endWrite(t, pos+1)
}

// writeAsync is fuse_direct_IO and fuse_aio_complete. Only a write that extends the file is waited for.
func (w *world) writeAsync(t *thread, off int64) {
	if w.lockInode(t); off >= w.kernel.size {
		w.serveWrite(t, off, false, true)
		w.endWrite(t, off+1)
		return
	}
	w.kernel.owner, w.kernel.valid = nil, false
	w.serveWrite(t, off, false, true)
	t.step("completes the write")
	valid := w.kernel.valid
	w.bump()
	w.kernel.valid, w.file.done = valid, w.file.size
}

// rollBack is fuse_direct_IO after EFAULT: it truncates to the size that it has read. The mount must know that size.
func (w *world) rollBack(t *thread) {
	w.lockInode(t)
	size := w.kernel.size
	t.step("sends SETATTR, which is refused")
	low, high := w.inode.Size().LockedBounds()
	w.check(low <= size && size <= high, wrongBounds)
	w.kernel.owner = nil
}

// endWrite is fuse_write_update_attr.
func (w *world) endWrite(t *thread, end int64) {
	t.step("raises the size, and unlocks the inode")
	k := &w.kernel
	k.size, k.unstable, k.owner = max(k.size, end), false, nil
	w.file.done = w.file.size
	w.bump()
}

// store is a store into a mapping of the first page, and msync.
func (w *world) store(t *thread) {
	if !w.getPage(t, 0) {
		return
	}
	p := w.page(0)
	t.await("stores", func() bool { return t.holds != p.bytes || p.free() })
	p.dirty = p.dirty || t.holds == p.bytes
	t.await("writes the page", func() bool { return !p.dirty || p.free() })
	w.writePage(t, 0)
}
