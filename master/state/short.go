package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// Under an erasure code a short chunk stays in copies, so its bytes cost more than others. Only the last chunk of a file
// can be short. Every named class may get a code, so the tallies of all of them have the sum of those bytes. The real
// size thus follows from sizes and classes alone, and is the same before and after a chunk is coded.

// under returns the weight of an inode as a class counts it.
func (w weight) under(s *State, slot uint32, number uint8) weight {
	if w.short = 0; number < FirstNamedClass || w.size == 0 {
		return w
	}
	n := s.inodes.at(slot)
	tail := shortTail(n.size)
	if tail == 0 {
		return w
	}
	t := s.chunkTree(n)
	if last := s.nodes.get(&t, n.size/chunk.Size); last != 0 {
		if pages, partly := s.filledOf(last); partly {
			tail = min(tail, uint64(pages)*pageBytes)
		}
		w.short = min(tail, w.filled())
	}
	return w
}

// shortTail is how many bytes of a file with this size lie in a short chunk, if it has no holes.
func shortTail(size uint64) uint64 {
	if tail := size % chunk.Size; class.Short(tail) {
		return tail
	}
	return 0
}

// RealUnder returns the real size that a file would have in class k.
func (c Classes) RealUnder(ino inode.Ino, k *StorageClass) uint64 {
	slot := c.s.readable(ino)
	if slot == 0 {
		return 0
	}
	w := c.s.weigh(slot).under(c.s, slot, k.Number)
	return w.sizes().real(k.Price())
}

// loadShort adds the bytes in short chunks to the tallies that an image has. run is as for sumOwners.
func loadShort(s *State, run func([]func() error) error) error {
	if s.classes == nil {
		return nil
	}
	type tally struct {
		dir    uint32
		number uint8
	}
	var parts []map[tally]uint64
	var work []func() error
	for from := uint64(1); from < uint64(s.inodes.n); from += checkSlice {
		sums, to := map[tally]uint64{}, uint32(min(from+checkSlice, uint64(s.inodes.n)))
		parts = append(parts, sums)
		work = append(work, func() error {
			for slot := uint32(from); slot < to; slot++ {
				if n := s.inodes.at(slot); n.mode != 0 && n.goal >= FirstNamedClass {
					if short := s.weigh(slot).short; short > 0 {
						sums[tally{s.above(slot), n.goal}] += short
					}
				}
			}
			return nil
		})
	}
	if err := run(work); err != nil {
		return err
	}
	for _, sums := range parts {
		for t, short := range sums {
			if !hasTop(s, t.dir) {
				return fmt.Errorf("inode slot %d has files, and is not in a tree of directories", t.dir)
			}
			s.lift(t.dir, t.number, &weight{short: short})
		}
	}
	return nil
}
