package access

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// nearEntrances is how many ancestors' .snapshot directories are tried as ways into a snapshot, besides the outermost.
// Each takes a walk up the tree.
const nearEntrances = 32

// Sees reports whether the mount's credential covers a snapshot.
func (c *Caller) Sees(id inode.SnapID) bool { return c.Hides == nil || !c.Hides(id) }

// enterSnap is Enter for a directory in a snapshot, which can be reached through its own .snapshot or that of any
// directory above. Current permissions apply up to the .snapshot, and those in the snapshot below it.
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

// better combines the refusal on one path to an inode with the result of another path, which wins unless it is
// NotFound.
func better(refusal, other error) error {
	if other == status.NotFound {
		return refusal
	}
	return other
}
