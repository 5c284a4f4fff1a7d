package state

import (
	"path"

	"github.com/varvefs/varve/inode"
)

// longestShown is the length from which on the beginning of a path is left out.
const longestShown = 2048

// ShowPath returns a path of an inode in a snapshot, below the root of that.
func (t Snaps) ShowPath(ino inode.Ino) (shown string) {
	snap, _ := t.Get(ino.Snap())
	l := lister{t: t, sides: differ{t: t, top: uint32(snap.Root), later: snap.ID}}
	for slot := uint32(ino); slot != l.sides.top && l.has(snap.ID, slot); {
		if len(shown) > longestShown {
			return ".../" + shown
		}
		p := l.firstName(snap.ID, slot)
		shown, slot = path.Join(t.nameAt(snap.ID, p), shown), p.dir
	}
	return shown
}
