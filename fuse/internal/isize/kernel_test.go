package isize

// Linux's rules for the size, mode and pages of a FUSE inode without the write-back cache, from 5.2 to 7.3, with
// preemption between any two steps. Each function names the one of the kernel that it stands for. Read-ahead, large
// folios and writes of several requests are left out.

type kernel struct {
	size     int8 // i_size
	mode     uint8
	valid    bool  // the attributes have not timed out
	unstable bool  // FUSE_I_SIZE_UNSTABLE
	owner    uint8 // of i_rwsem
	pages    [pages]page
}

type page struct {
	bytes    [pageSize]uint8
	uptodate bool
	locked   bool
	inWork   bool // it is locked for a request that the mount has not answered
	doomed   bool // a drop waits for its lock
	dirty    bool
}

func (w *world) page(at int8) *page { return &w.kernel.pages[at/pageSize] }

// bump raises attr_version.
func (w *world) bump() {
	w.kernel.valid = false
	w.each(func(v *vars) { v.overtaken = true })
}

// remove takes a page out of the cache. Readers keep what they hold.
func (w *world) remove(at int8) {
	p := w.page(at)
	w.each(func(v *vars) {
		if v.holds == cachedPage && w.page(v.pos) == p {
			v.holds, v.bytes = droppedPage, p.bytes
		}
	})
	*p = page{}
}

// invalidate is invalidate_inode_pages2 for one page, which it writes first if that is dirty.
func (w *world) invalidate(at int8) {
	w.writePage(at)
	w.remove(at)
}

// writePage writes a dirty page up to the size, and clears its rest. Programs store the value that is there.
func (w *world) writePage(at int8) {
	p, first := w.page(at), at/pageSize*pageSize
	for i := first; p.dirty && i < first+pageSize; i++ {
		if i >= w.kernel.size {
			p.bytes[i-first] = 0
		} else if i < w.file.size {
			w.check(w.file.ever[i]&(1<<p.bytes[i-first]) != 0 || w.kernel.owner != 0 && p.bytes[i-first] != 0, wrongStore)
		}
	}
	p.dirty = false
}

func (w *world) unlockPage(at int8) {
	p := w.page(at)
	if p.locked, p.inWork = false, false; p.doomed {
		w.dropPage(at)
	}
}

// clearPages is truncate_pagecache_range. It returns false while one of the pages is locked.
func (w *world) clearPages(from, to int8) bool {
	for i := from; i < to; i++ {
		if w.page(i).locked {
			return false
		}
	}
	for i := from; i < to; i++ {
		if i%pageSize == 0 && i+pageSize <= to {
			w.remove(i)
		}
		w.page(i).bytes[i%pageSize] = 0
	}
	return true
}

func (t *thread) lockInode(then func(w *world, v *vars)) {
	t.await("locks the inode", func(w *world, v *vars) bool {
		if w.kernel.owner != 0 {
			return false
		}
		w.kernel.owner = v.id
		then(w, v)
		return true
	})
}

// getattr is fuse_do_getattr and fuse_change_attributes.
func (t *thread) getattr(kind Kind, forRead bool) {
	t.step("sends GETATTR", func(_ *world, v *vars) { v.overtaken = false })
	t.serveAttrs(kind, forRead)
	if t.is("takes the answer, unless it is overtaken", func(w *world, v *vars) bool {
		k := &w.kernel
		if v.overtaken || k.unstable {
			return false
		}
		old := k.size
		k.size, k.mode = v.size, v.mode
		w.bump()
		return old != k.size
	}) {
		t.await("clears past the new size", func(w *world, v *vars) bool { return w.clearPages(v.size, fileMax) })
	}
}

// update is fuse_update_attributes, at the beginning of a call.
func (t *thread) update(forRead bool) {
	if t.is("begins", func(w *world, v *vars) bool { w.begin(v); v.size = w.kernel.size; return !w.kernel.valid }) {
		t.getattr(Stat, forRead)
	}
}

// setattr is fuse_do_setattr.
func (t *thread) setattr(kind Kind, change func(w *world)) {
	t.lockInode(func(w *world, _ *vars) { w.kernel.unstable = kind == Truncate })
	t.serveSetAttr(kind, change)
	if t.is("takes the answer", func(w *world, v *vars) bool {
		k := &w.kernel
		v.from, k.size, k.mode = k.size, v.size, v.mode
		w.bump()
		return v.from != k.size
	}) {
		t.await("clears past the smaller size", func(w *world, v *vars) bool { return w.clearPages(min(v.from, v.size), fileMax) })
		t.await("drops all pages", func(w *world, _ *vars) bool {
			if w.page(0).locked || w.page(pageSize).locked {
				return false
			}
			w.invalidate(0)
			w.invalidate(pageSize)
			return true
		})
	}
	t.step("unlocks the inode", func(w *world, _ *vars) { w.kernel.owner, w.kernel.unstable = 0, false })
}

// getPage is filemap_get_pages and fuse_read_folio. It returns false at the kernel's end of the file, and after an error.
func (t *thread) getPage(pos int8) bool {
	const end, hit, miss = 0, 1, 2
	switch t.do("looks for the page", func(w *world, v *vars) int {
		switch p := w.page(pos); {
		case pos >= w.kernel.size:
			w.check(pos >= v.least, wrongSize)
			return end
		case p.uptodate:
			v.pos, v.holds = pos, cachedPage
			return hit
		case p.locked:
			return blocked
		default:
			v.pos, p.locked, p.inWork, v.overtaken = pos, true, true, false
			return miss
		}
	}) {
	case end:
		return false
	case hit:
		return true
	}
	if !t.serveRead() {
		t.step("fails", func(w *world, _ *vars) { w.faults |= interrupted; w.unlockPage(pos) })
		return false
	}
	t.step("takes the page, and a short READ unless it is overtaken", func(w *world, v *vars) {
		k, p := &w.kernel, w.page(pos)
		if v.size < (pos/pageSize+1)*pageSize && v.size < k.size && !v.overtaken && !k.unstable {
			k.size = v.size
			w.bump()
		}
		p.bytes, p.uptodate, v.holds, v.bytes = v.bytes, true, cachedPage, [pageSize]uint8{}
		w.unlockPage(pos)
	})
	return true
}

// copyOut is filemap_read or filemap_splice_read, up to the end of a page.
func (t *thread) copyOut(pos int8) {
	if !t.getPage(pos) {
		return
	}
	t.step("copies up to the size", func(w *world, v *vars) {
		bytes, end := pick(v.holds == cachedPage, w.page(pos).bytes, v.bytes), (pos/pageSize+1)*pageSize
		for i := pos; i < min(end, w.kernel.size); i++ {
			w.shown[i] |= 1 << bytes[i%pageSize]
		}
		w.check(w.kernel.size >= min(end, v.least), wrongSize)
		w.release(v)
	})
}

// release gives a page up.
func (w *world) release(v *vars) {
	v.holds, v.bytes = noPage, [pageSize]uint8{}
	w.each(func(other *vars) { other.draining &^= 1 << v.id })
}

// write is fuse_perform_write of one byte. An append goes to the kernel's size.
func (t *thread) write(pos int8) {
	t.lockInode(func(w *world, v *vars) {
		v.from, v.pos = w.kernel.size, pick(pos == atEnd, w.kernel.size, pos)
		w.kernel.unstable = v.pos >= w.kernel.size
	})
	t.await("clears a hole, and copies into the page", func(w *world, v *vars) bool {
		p := w.page(v.pos)
		if p.locked || !w.clearPages(v.from, v.pos) {
			return false
		}
		if p.locked, p.inWork, v.reread = !p.uptodate, !p.uptodate, false; p.uptodate {
			p.bytes[v.pos%pageSize] = v.id + 1
		}
		v.answered = p.uptodate
		return true
	})
	t.serveWrite(pos == atEnd, false)
	t.step("unlocks the page", func(w *world, v *vars) {
		if !v.answered {
			w.unlockPage(v.pos)
		}
	})
	t.endWrite()
}

const atEnd = -1

// appendDirect is fuse_direct_write_iter.
func (t *thread) appendDirect() {
	t.lockInode(func(w *world, v *vars) { v.pos = w.kernel.size })
	t.serveWrite(true, true)
	t.endWrite()
}

// rollBack is fuse_direct_IO after EFAULT: it truncates to the size that it has read. The mount must know that size.
func (t *thread) rollBack() {
	t.lockInode(func(w *world, v *vars) { v.pos = w.kernel.size })
	t.step("sends SETATTR, which is refused", func(w *world, v *vars) {
		low, high := w.mount.state.LockedBounds()
		w.check(low <= int64(v.pos) && int64(v.pos) <= high, wrongSize)
		w.kernel.owner = 0
	})
}

// endWrite is fuse_write_update_attr.
func (t *thread) endWrite() {
	t.step("raises the size, and unlocks the inode", func(w *world, v *vars) {
		k := &w.kernel
		k.size, k.unstable, k.owner = max(k.size, v.pos+1), false, 0
		w.file.done = w.file.size
		w.bump()
	})
}

// store is a store into a mapping of the first page, and msync.
func (t *thread) store() {
	if !t.getPage(0) {
		return
	}
	t.await("stores", func(w *world, v *vars) bool {
		if v.holds == cachedPage && w.page(0).locked {
			return false
		}
		w.page(0).dirty = w.page(0).dirty || v.holds == cachedPage
		w.release(v)
		return true
	})
	if t.is("writes the page", func(w *world, v *vars) bool {
		p := w.page(0)
		if !p.dirty {
			return false
		}
		w.writePage(0)
		p.locked, p.inWork, v.size = true, true, w.kernel.size
		return true
	}) {
		t.serveWriteBack()
	}
}
