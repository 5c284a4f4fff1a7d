package ssdcache

// key is the hash of a block's name.
type key uint64

// slot is the place of a block in the ring.
type slot uint32

const (
	lengthBits = 16
	noSlot     = ^slot(0)

	// indexPerSlot is the bytes of memory for a slot: its entry, half a bucket, and a hash in the ghost table.
	indexPerSlot = 16 + 2 + 2
)

// entry describes the block in a slot.
type entry struct {
	name uint64 // the high bits of the key, and the length of the block; 0: the slot is empty
	sum  uint32
	next slot // the next entry in the same bucket
}

func (e entry) length() uint32 { return uint32(e.name & (1<<lengthBits - 1)) }

// index is a hash table whose entries are the slots of the ring. It has no pointers, and its size is fixed.
type index struct {
	entries []entry
	buckets []slot
	added   uint64 // blocks so far; the next one replaces the oldest
	used    int    // slots
}

func newIndex(slots int) index {
	x := index{entries: make([]entry, slots), buckets: make([]slot, slots/2)}
	for i := range x.buckets {
		x.buckets[i] = noSlot
	}
	return x
}

// link returns the pointer to the slot of k in its bucket's chain. If k is absent, the pointer's target is noSlot.
func (x *index) link(k key) *slot {
	hash := uint64(k) >> lengthBits
	p := &x.buckets[hash%uint64(len(x.buckets))]
	for *p != noSlot && x.entries[*p].name>>lengthBits != hash {
		p = &x.entries[*p].next
	}
	return p
}

// find returns the slot of a block, if the cached block has at least length bytes.
func (x *index) find(k key, length uint32) (slot, bool) {
	if x.used == 0 { // a zero index has no buckets
		return noSlot, false
	}
	i := *x.link(k)
	return i, i != noSlot && x.entries[i].length() >= length
}

// remove empties a slot.
func (x *index) remove(i slot) {
	if i == noSlot || x.entries[i].name == 0 {
		return
	}
	*x.link(key(x.entries[i].name)) = x.entries[i].next
	x.entries[i] = entry{}
	x.used--
}

// clear empties the region that begins with a slot.
func (x *index) clear(first slot) {
	for i := range slot(regionSlots) {
		x.remove(first + i)
	}
}

// add gives a block the next slot of the ring. Taking the first slot of a region evicts the whole region.
func (x *index) add(k key, length int, sum uint32) slot {
	i := slot(x.added % uint64(len(x.entries)))
	if i%regionSlots == 0 {
		x.clear(i)
	}
	x.remove(*x.link(k))
	x.entries[i] = entry{name: uint64(k)>>lengthBits<<lengthBits | uint64(length), sum: sum, next: noSlot}
	*x.link(k) = i
	x.added++
	x.used++
	return i
}

// age is how many blocks were added after the one in a slot.
func (x *index) age(i slot) uint64 { return (x.added - 1 - uint64(i)) % uint64(len(x.entries)) }

// old reports whether a slot is in the quarter of the ring that is overwritten next.
func (x *index) old(i slot) bool { return x.age(i) >= uint64(len(x.entries))/4*3 }

// addedSince reports whether the block in a slot came after the first n.
func (x *index) addedSince(i slot, n uint64) bool { return x.age(i) < x.added-n }
