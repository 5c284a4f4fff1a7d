package caps

import "github.com/varvefs/varve/inode"

// maxWalk is the longest chain that is searched. A longer one has a crowd.
const maxWalk = 8

// every has all bits that a record can hold.
const every = All | inode.S

// chain is the records of one inode, the newest first.
type chain struct{ first, length uint32 }

// crowd is the index of a long chain, such as that of a directory which all mounts use.
type crowd struct {
	records map[uint32]uint32 // by session.slot
	holding [every + 1]int32  // how many records have each combination of capabilities
}

// besides is what the records of a crowd hold together, but for that of s.
func (t *Table) besides(ino inode.Ino, s *session) (sum inode.Rights) {
	for i, n := range t.crowds[ino].holding {
		if held := inode.Rights(i); n > 1 || n == 1 && held != t.held(ino, s)&every {
			sum |= held
		}
	}
	return sum
}

// find returns the slot of s's record in the chain of ino. A session that has left (nil) has none.
func (t *Table) find(ino inode.Ino, c chain, s *session) uint32 {
	if s == nil {
		return 0
	}
	if c.length > maxWalk {
		return t.crowds[ino].records[s.slot]
	}
	slot := c.first
	for slot != 0 && t.at(slot).sess != s.slot {
		slot = t.at(slot).next
	}
	return slot
}

// insert puts a new record at the head of its chain.
func (t *Table) insert(c chain, slot uint32) {
	r := t.at(slot)
	if r.next = c.first; r.next != 0 {
		t.at(r.next).prev = slot
	}
	t.chains[r.ino] = chain{slot, c.length + 1}
	if c.length < maxWalk {
		return
	}
	indexed := r.next
	if c.length == maxWalk {
		t.crowds[r.ino], indexed = &crowd{records: map[uint32]uint32{}}, 0
	}
	for all := t.crowds[r.ino]; slot != indexed; slot = t.at(slot).next {
		all.records[t.at(slot).sess] = slot
		all.holding[t.at(slot).held&every]++
	}
}

// set changes what a record of a chain holds.
func (t *Table) set(c chain, r *record, held inode.Rights) {
	if c.length > maxWalk && held != r.held {
		all := t.crowds[r.ino]
		all.holding[r.held&every]--
		all.holding[held&every]++
	}
	r.held = held
}

// remove takes a record out of its chain.
func (t *Table) remove(c chain, r *record) {
	if r.next != 0 {
		t.at(r.next).prev = r.prev
	}
	if r.prev != 0 {
		t.at(r.prev).next = r.next
	} else {
		c.first = r.next
	}
	switch c.length--; {
	case c.length == 0:
		delete(t.chains, r.ino)
		return
	case c.length == maxWalk:
		delete(t.crowds, r.ino)
	case c.length > maxWalk:
		all := t.crowds[r.ino]
		delete(all.records, r.sess)
		all.holding[r.held&every]--
	}
	t.chains[r.ino] = c
}
