package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
)

// ByStatIno returns the inode that a mount shows as number. It returns any other number as it is.
func ByStatIno(s *State, numbering statino.Numbering, number uint64) inode.Ino {
	if slot := uint32(number); slot < s.inodes.n && numbering.OfIno(s.numberOf(slot)) == number {
		return s.numberOf(slot)
	}
	t := SnapsOf(s)
	for ino := range statino.InSnapshots(number) {
		// The number of a file has the ID at which its version begins. That snapshot may be gone, or of another directory.
		ids, r := idRange{ino.Snap(), ino.Snap()}, t.recordAt(ino.Snap(), uint32(ino))
		if r.inode == 0 {
			continue
		} else if r.from == ids.from && s.inodes.at(r.inode).kind() != inode.Dir {
			ids.to = min(r.to, s.snaps.last)
		}
		if holders := t.holders(uint32(ino), ids); len(holders) > 0 {
			return ino.In(holders[0].id)
		}
	}
	return inode.Ino(number)
}
