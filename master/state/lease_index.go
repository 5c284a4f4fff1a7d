package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/inode"
)

// leaseIndex finds the open leases of a file, and those of a session. It follows from the leases, and is in no image.
type leaseIndex struct{ byFile, bySession leaseChains }

// leaseChains links the slots of the leases that have the same key.
type leaseChains struct {
	first map[uint64]uint32
	links []leaseLink // by slot
}

type leaseLink struct{ prev, next uint32 }

func (c *leaseChains) add(key uint64, slot uint32) {
	if c.first == nil {
		c.first = map[uint64]uint32{}
	}
	for int(slot) >= len(c.links) {
		c.links = append(c.links, leaseLink{})
	}
	next := c.first[key]
	c.first[key], c.links[slot] = slot, leaseLink{next: next}
	if next != 0 {
		c.links[next].prev = slot
	}
}

func (c *leaseChains) remove(key uint64, slot uint32) {
	l := c.links[slot]
	if l.next != 0 {
		c.links[l.next].prev = l.prev
	}
	switch {
	case l.prev != 0:
		c.links[l.prev].next = l.next
	case l.next != 0:
		c.first[key] = l.next
	default:
		delete(c.first, key)
	}
}

// slots lists those of a key, ascending.
func (c *leaseChains) slots(key uint64) (list []uint32) {
	for slot := c.first[key]; slot != 0; slot = c.links[slot].next {
		list = append(list, slot)
	}
	slices.Sort(list)
	return list
}

// indexLease enters an open lease in an index.
func (s *State) indexLease(x *leaseIndex, slot uint32) {
	l := s.leases.at(slot)
	x.byFile.add(uint64(s.chunks.at(l.chunk).owner), slot)
	x.bySession.add(l.session, slot)
}

// unindexLease precedes the end of a lease, or a change of its session.
func (s *State) unindexLease(slot uint32) {
	l := s.leases.at(slot)
	s.leased.byFile.remove(uint64(s.chunks.at(l.chunk).owner), slot)
	s.leased.bySession.remove(l.session, slot)
}

// indexLeases makes the index anew.
func (s *State) indexLeases() (x leaseIndex) {
	for slot := uint32(1); slot < s.leases.n; slot++ {
		if s.leases.at(slot).chunk != 0 {
			s.indexLease(&x, slot)
		}
	}
	return x
}

func (s *State) checkLeaseIndex() error {
	want := s.indexLeases()
	for _, pair := range [][2]*leaseChains{{&s.leased.byFile, &want.byFile}, {&s.leased.bySession, &want.bySession}} {
		have, want := pair[0], pair[1]
		if len(have.first) != len(want.first) {
			return fmt.Errorf("the index of leases has %d keys, not %d", len(have.first), len(want.first))
		}
		for key := range want.first {
			if !slices.Equal(have.slots(key), want.slots(key)) {
				return fmt.Errorf("the index of leases has %v for %d, not %v", have.slots(key), key, want.slots(key))
			}
		}
	}
	return nil
}

// LeasesIn lists the leased chunks of a file, in the file's order. It looks at no other chunk.
func LeasesIn(s *State, ino inode.Ino) (list []ChunkSlot) {
	for _, slot := range s.leased.byFile.slots(uint64(s.slotOf(ino))) {
		list = append(list, s.slotInfo(s.leases.at(slot).chunk))
	}
	slices.SortFunc(list, func(a, b ChunkSlot) int { return cmp.Compare(a.Index, b.Index) })
	return list
}

// LeasesOf lists the chunks that a session has leased; the session may be closed already.
func (s *State) LeasesOf(session uint64) (list []ChunkInfo) {
	for _, slot := range s.leased.bySession.slots(session) {
		list = append(list, s.chunkInfo(s.leases.at(slot).chunk))
	}
	return list
}
