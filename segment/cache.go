package segment

import "github.com/varvefs/varve/chunk"

// mapCache keeps the extent maps that are in memory within a budget. A map is clean if the last checkpoint has it as
// it is. Only clean ones are evicted, by the clock algorithm; when the others take half of the budget, a checkpoint
// is due. So a map that is not cached has no entry in flight. It is a part of the index.
type mapCache struct {
	budget     int64  // bytes
	dirty      bitset // records whose maps have changed since a checkpoint took them
	clean      bitset // records whose maps can be evicted
	cleanBytes int64
	hand       uint32           // the record that is looked at next
	pins       map[chunk.ID]int // chunks whose maps stay while Store.mu is given up
}

// cachedBytes is the memory of all maps.
func (x *index) cachedBytes() int64 { return int64(x.extents.live)*packedSize + int64(x.sums.live)*4 }

// dirtyBytes is the memory of the maps that cannot be evicted.
func (x *index) dirtyBytes() int64 { return x.cachedBytes() - x.cache.cleanBytes }

// weigh returns the memory of a map in bytes.
func (x *index) weigh(b *body) int64 {
	size := int64(b.room) * packedSize
	l := x.all(b)
	for i := range l {
		if n := x.runLength(&l[i]); n > 0 {
			_, room := slabClass(n)
			size += 4 * int64(room)
		}
	}
	return size
}

// markDirty notes that the map of the record with a number is about to change.
func (x *index) markDirty(n uint32) {
	if c := &x.cache; c.dirty.add(n) && c.clean.remove(n) {
		c.cleanBytes -= x.weigh(&x.dir.at(n).body)
	}
}

// markClean notes that the map of a record is on the disk as it is, unless it has changed again.
func (x *index) markClean(n uint32) {
	if c, r := &x.cache, x.dir.at(n); !c.dirty.has(n) && r.body.n > 0 && c.clean.add(n) {
		c.cleanBytes += x.weigh(&r.body)
	}
}

// install puts a map that was read into the cache.
func (x *index) install(r *record, m *extentMap) {
	x.evict(int64(len(m.extents))*packedSize + 4*int64(len(m.sums)))
	r.flags &^= recUncached
	x.unpackMap(&r.body, m)
	x.markClean(x.dir.number(r.id))
}

// evictMost is how many maps are looked at while Store.mu is held.
const evictMost = 4096

// evict drops clean maps until room more bytes fit into the budget. It tells whether it stopped short of that
// with more to look at.
func (x *index) evict(room int64) (more bool) {
	c := &x.cache
	for left := min(2*c.clean.len, evictMost); x.cachedBytes()+room > c.budget; left-- {
		if left == 0 || c.clean.len == 0 {
			return c.clean.len > len(c.pins)
		}
		n, ok := c.clean.next(c.hand)
		if !ok {
			n, _ = c.clean.next(0)
		}
		c.hand = n + 1
		r := x.dir.at(n)
		if r.flags&recUsed != 0 || c.pins[r.id] > 0 {
			r.flags &^= recUsed
			continue
		}
		before := x.cachedBytes()
		l := x.all(&r.body)
		for i := range l {
			x.sums.release(l[i].run(), x.runLength(&l[i]))
		}
		x.extents.release(r.body.ref, r.body.room)
		r.body, r.flags = body{}, r.flags|recUncached
		c.clean.remove(n)
		c.cleanBytes -= before - x.cachedBytes()
	}
	return false
}

// repackMost is how many bytes of maps are copied while Store.mu is held.
const repackMost = 8 << 20

// fragmented tells whether the slabs have far more memory than the cache may use, and can be replaced at little cost. They
// keep what is freed for runs of the same size, which a workload that has changed does not ask for.
func (x *index) fragmented() bool {
	have := int64(x.extents.elements())*packedSize + int64(x.sums.elements())*4
	return x.snap == nil && x.dirtyBytes() <= repackMost && have > max(x.cache.budget, x.cachedBytes())*3/2+4<<20
}

// repack gives the memory of the slabs back. It evicts the maps that it may, and copies the others, among them those of
// the copies in the making. No checkpoint is being taken.
func (x *index) repack(imports map[uint64]*Import) {
	c := &x.cache
	var kept []*body
	for n := range c.clean.all() {
		if r := x.dir.at(n); c.pins[r.id] > 0 {
			kept = append(kept, &r.body)
		} else {
			r.body, r.flags = body{}, r.flags|recUncached
			c.clean.remove(n)
		}
	}
	clean := len(kept)
	for n := range c.dirty.all() {
		kept = append(kept, &x.dir.at(n).body)
	}
	for _, imp := range imports {
		kept = append(kept, &imp.body)
	}
	old := &index{extents: x.extents, sums: x.sums}
	x.extents, x.sums, c.cleanBytes = slab[uint32, packed]{}, slab[uint64, uint32]{}, 0
	for i, b := range kept {
		m := old.export(b)
		*b = body{}
		if x.unpackMap(b, m); i < clean {
			c.cleanBytes += x.weigh(b)
		}
	}
}

// unpin takes back Store.pin.
func (x *index) unpin(id chunk.ID) {
	if x.cache.pins[id]--; x.cache.pins[id] == 0 {
		delete(x.cache.pins, id)
	}
}
