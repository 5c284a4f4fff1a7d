package state

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The files trashv1*.go are version 1 of the trash, which is in force until UpgradeTrash is applied. Changelogs that
// were written with it must give the same state for ever, so nothing here may change. After the upgrade its tables are
// empty and its functions do nothing. trash.go describes version 2.
//
// Version 1 has the same tree of mirror directories, but finds them by name, and a directory comes back with all that
// is in its mirror.
//
// A name in the trash counts as a link only when its inode has no other name outside: the list of an
// inode's names has those outside first. What was open when it lost its last name outside shows no
// links until nobody has it open any more.
//
// No record tells of each removed thing when its time is up. Its ctime is when it was removed, and the
// names of a directory are in the order in which they came; see trash_due.go.

// shade is what a directory in the trash has besides its inode. One that came back keeps it until all that is in it has
// been looked at (trash_return.go).
type shade struct {
	of      uint64 // number of the real directory; 0: it was removed
	after   int64  // mtime that the last removal has given to the real one
	due     int64  // when something here may be due
	mark    uint64 // place: names below it, of which no time is known, came before marked
	marked  int64
	cursor  uint64 // place where the look for what is due goes on
	soonest int64  // when the next is due, of what that look has passed
	dir     uint32 // inode; 0: free
	next    uint32 // in the bucket of the index
	place   uint32 // in the heap
	least   uint32 // shortest trash time of what came in, seconds
	spare   bool   // means nothing any more
}

func (x *shade) fields(c *codec.Codec) {
	c.U64(&x.of)
	c.I64(&x.after)
	c.I64(&x.due)
	c.U64(&x.mark)
	c.I64(&x.marked)
	c.U64(&x.cursor)
	c.I64(&x.soonest)
	c.U32(&x.dir)
	c.U32(&x.next)
	c.U32(&x.place)
	c.U32(&x.least)
	c.Bool(&x.spare)
}

// trashV1 is the part of a State that only version 1 of the trash needs.
type trashV1 struct {
	shades slab[shade] // the first one is that of the top
	due    stack       // heap of shades, the one that is due first on top
	byDir  index       // inode -> its shade
}

// topShade is the shade of the top of the trash.
const topShade = 1

// The tables of the trash came after others: images without them are complete.
const (
	tableTrash      = "trash"
	tableTrashDue   = "trash.due"
	tableTrashIndex = "index.trash"
)

func (v *trashV1) tables() []named {
	return []named{
		{tableTrash, slabOf(&v.shades, (*shade).fields)}, {tableTrash + ".free", &stackTable{&v.shades.free}},
		{tableTrashDue, &stackTable{&v.due}}, {tableTrashIndex, &indexTable{&v.byDir}},
	}
}

// shadeChain links shades in their index.
type shadeChain struct{ v *trashV1 }

func (c shadeChain) hash(slot uint32) uint64   { return mix(uint64(c.v.shades.at(slot).dir)) }
func (c shadeChain) next(slot uint32) uint32   { return c.v.shades.at(slot).next }
func (c shadeChain) setNext(slot, next uint32) { c.v.shades.mut(slot).next = next }

// shadeOf finds the shade of a directory, 0: none.
func (v *trashV1) shadeOf(dir uint32) uint32 {
	if v.shades.n == 0 {
		return 0
	}
	x := v.byDir.first(mix(uint64(dir)))
	for x != 0 && v.shades.at(x).dir != dir {
		x = v.shades.at(x).next
	}
	return x
}

// top is the inode of the top of the trash, 0: nothing was ever put there.
func (v *trashV1) top() uint32 {
	if v.shades.n == 0 {
		return 0
	}
	return v.shades.at(topShade).dir
}

// trashedV1 tells whether a directory is in the trash. All that are have a shade.
func (s *State) trashedV1(dir uint32) bool {
	if s.trashV1.shadeOf(dir) == 0 {
		return false
	}
	top := s.trashTop()
	for dir != 0 && dir != top {
		dir = s.above(dir)
	}
	return dir != 0
}

// inTrashV1 tells whether an inode has no name but in the trash.
func (s *State) inTrashV1(slot uint32) bool {
	if s.trashV1.shades.n == 0 {
		return false
	}
	if n := s.inodes.at(slot); n.kind() != inode.Dir {
		if n.flags&manyNames != 0 && s.trashV1.returning() {
			return s.outside(slot) == 0
		}
		slot = s.above(slot)
	}
	return slot != 0 && s.trashed(slot)
}
