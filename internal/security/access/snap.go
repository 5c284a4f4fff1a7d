package access

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// nearEntrances is how many of the ways into a snapshot are tried beside the outermost. Each takes a walk up the tree.
const nearEntrances = 32

// Sees reports whether the mount's credential covers a snapshot.
func (c *Caller) Sees(id inode.SnapID) bool { return c.Hides == nil || !c.Hides(id) }

// enterSnap is Enter for a directory in a snapshot. Its own .snapshot leads to it, and that of each directory above:
// today's rights count on the way there, and those of the snapshot from there on.
func (c *Caller) enterSnap(dir inode.Ino) error {
	var result, inside error = status.NotFound, nil
	for depth := 0; dir.Snap() != 0 && result != nil; depth++ {
		if inside = cmp.Or(inside, c.Search(dir)); dir == c.Top() {
			return inside
		}
		parent := c.Tree.ParentOf(dir)
		if depth < nearEntrances || parent.Snap() == 0 || dir == c.Top().In(dir.Snap()) {
			result = better(result, cmp.Or(c.enterSnapDir(dir), inside))
		}
		dir = parent
	}
	return result
}

// enterSnapDir is Enter for the .snapshot that has a directory of a snapshot.
func (c *Caller) enterSnapDir(dir inode.Ino) error {
	living := c.Tree.Entrance(dir, max(c.Fence, inode.Root))
	if living == 0 || !c.Sees(dir.Snap()) {
		return status.NotFound
	}
	return c.Enter(living.SnapDir())
}

// better chooses between the refusal on one way to an inode and the result of another.
func better(refusal, other error) error {
	if other == status.NotFound {
		return refusal
	}
	return other
}
