package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/inode"
)

// links counts those names of an inode that are links, and wants them before the others; -1: they are not. Where not all of
// what comes back from the trash has been looked at, any number is right.
func (c *checker) links(edges []uint32, nlink int) (n int) {
	if len(edges) > 1 && c.s.trashV1.returning() {
		return nlink
	}
	inside := func(edge uint32) bool { return c.s.trashed(c.s.edges.at(edge).parent) }
	first := slices.IndexFunc(edges, inside)
	if first <= 0 {
		if slices.ContainsFunc(edges, func(edge uint32) bool { return first == 0 && !inside(edge) }) {
			return -1
		}
		return len(edges)
	}
	if slices.ContainsFunc(edges[first:], func(edge uint32) bool { return !inside(edge) }) {
		return -1
	}
	return first
}

// trashV1 checks that each directory in the trash has a shade, and that these are in order. The order of names,
// and what is due before its shade, are no signs of damage: see trashv1_due.go.
func (c *checker) trashV1() error {
	s := c.s
	if s.Trash().Upgraded() {
		return nil
	}
	for slot := uint32(1); slot < s.inodes.n; slot++ {
		if n := s.inodes.at(slot); n.mode == 0 || n.kind() != inode.Dir {
			continue
		}
		top := slot
		for s.above(top) != 0 {
			top = s.above(top)
		}
		if top == s.trashTop() && s.trashV1.shadeOf(slot) == 0 {
			return fmt.Errorf("directory slot %d is in the trash and has no shade", slot)
		}
	}
	for slot := uint32(1); slot < s.inodes.n && !s.trashV1.returning(); slot++ {
		if n := s.inodes.at(slot); n.name != 0 && n.flags&uncounted != 0 && !s.inTrash(slot) {
			return fmt.Errorf("inode slot %d has come back from the trash, and its owners do not have it", slot)
		}
	}
	live := uint32(0)
	for x := uint32(1); x < s.trashV1.shades.n; x++ {
		rec := s.trashV1.shades.at(x)
		if rec.dir == 0 {
			continue
		}
		live++
		switch {
		case s.trashV1.shadeOf(rec.dir) != x:
			return fmt.Errorf("shade %d of directory slot %d is found as %d", x, rec.dir, s.trashV1.shadeOf(rec.dir))
		case rec.place >= s.trashV1.due.n || s.trashV1.dueAt(rec.place) != x:
			return fmt.Errorf("shade %d is not at its place %d", x, rec.place)
		case rec.place > 0 && s.trashV1.shades.at(s.trashV1.dueAt((rec.place-1)/2)).due > rec.due:
			return fmt.Errorf("shade %d is due before the one above it", x)
		}
	}
	if live != s.trashV1.due.n || live != s.trashV1.byDir.count {
		return fmt.Errorf("%d shades, %d in the heap, %d in the index", live, s.trashV1.due.n, s.trashV1.byDir.count)
	}
	return nil
}

// trashV1 checks the references of the trash.
func (c *refs) trashV1() {
	s := c.s
	for x := uint32(1); x < s.trashV1.shades.n && c.err == nil; x++ {
		rec := s.trashV1.shades.at(x)
		c.in(rec.dir, s.inodes.n, x == topShade, "directory in the trash", x)
		c.in(rec.next, s.trashV1.shades.n, false, "next directory in the trash", x)
		if c.err == nil && rec.dir != 0 && s.inodes.at(rec.dir).kind() != inode.Dir {
			c.fail("inode %d is in the trash as a directory", rec.dir)
		}
		if c.err == nil && rec.dir != 0 && (rec.place >= s.trashV1.due.n || s.trashV1.dueAt(rec.place) != x) {
			c.fail("directory %d of the trash is not among those with a time", x)
		}
	}
	for i := uint32(0); i < s.trashV1.due.n && c.err == nil; i++ {
		c.in(s.trashV1.dueAt(i), s.trashV1.shades.n, true, "time of the trash", i)
	}
	if s.trashV1.byDir.buckets == 0 && s.trashV1.shades.live() > 0 {
		c.fail("the trash has records and no buckets")
	}
}
