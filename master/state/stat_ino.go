package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/statino"
)

// ByStatIno returns the inode that a mount shows as number. It returns any other number as it is.
func ByStatIno(s *State, numbering statino.Numbering, number uint64) inode.Ino {
	if slot := uint32(number); slot < s.inodes.n && numbering.OfIno(s.numberOf(slot)) == number {
		return s.numberOf(slot)
	}
	for ino := range statino.InSnapshots(number) {
		if s.readable(ino) != 0 {
			return ino
		}
	}
	return inode.Ino(number)
}
