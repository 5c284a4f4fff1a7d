package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// openers is session.open by inode, so that a removal need not ask every session. Each list is ascending.
type openers map[inode.Ino][]uint64

// add notes that ino is open in s.
func (o openers) add(s *session, ino inode.Ino) {
	if s.state != sessionClosed { // the answer to a revocation may come after the end
		s.open[ino], o[ino] = struct{}{}, withSession(o[ino], s.id)
	}
}

// remove undoes add.
func (o openers) remove(s *session, ino inode.Ino) {
	if _, open := s.open[ino]; !open {
		return
	}
	delete(s.open, ino)
	if i, found := slices.BinarySearch(o[ino], s.id); found {
		o[ino] = slices.Delete(o[ino], i, i+1)
	}
	if len(o[ino]) == 0 {
		delete(o, ino)
	}
}

// replace makes these the inodes that are open in s.
func (o openers) replace(s *session, open map[inode.Ino]struct{}) {
	for ino := range s.open {
		if _, stays := open[ino]; !stays {
			o.remove(s, ino)
		}
	}
	for ino := range open {
		o.add(s, ino)
	}
}

// withSession adds id to an ascending list, unless it is there.
func withSession(list []uint64, id uint64) []uint64 {
	if i, found := slices.BinarySearch(list, id); !found {
		return slices.Insert(list, i, id)
	}
	return list
}
