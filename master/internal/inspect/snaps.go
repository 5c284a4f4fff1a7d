package inspect

import (
	"path"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
)

// paths is Caller.Paths for any inode. One without a name has those in the newest snapshot in which the caller finds it.
func (t Tree) paths(who *access.Caller, ino, below inode.Ino, limit int) (paths []string) {
	if ino.Snap() != 0 {
		return t.snapPaths(who, ino, below, limit)
	}
	if t.State.ParentOf(ino) != 0 {
		return who.Paths(t.State, ino, limit)
	}
	for _, old := range state.SnapsOf(t.State).Remains(ino) {
		if paths = t.snapPaths(who, old, below, limit); len(paths) > 0 {
			break
		}
	}
	return paths
}

// snapPaths lists those of an inode in a snapshot. They lead through the inode.SnapDirName of its root, or of the directory
// below, if that is inside the root.
func (t Tree) snapPaths(who *access.Caller, ino, below inode.Ino, limit int) (paths []string) {
	if !t.State.Within(ino, below) {
		return nil
	}
	if top, entered := t.entrance(who, ino, below); top != "" {
		return []string{top}
	} else if entered {
		return nil
	}
	t.State.Names(ino, func(dir inode.Ino, rest string) {
		if len(paths) >= limit || who.List(dir) != nil {
			return
		}
		for dir.Snap() != 0 && who.Search(dir) == nil {
			if top, entered := t.entrance(who, dir, below); entered {
				if top != "" {
					paths = append(paths, path.Join(top, rest))
				}
				return
			}
			inner := dir
			dir = 0
			t.State.Names(inner, func(up inode.Ino, name string) { dir, rest = up, path.Join(name, rest) })
		}
	})
	return paths
}

// entrance reports whether paths from below enter a snapshot at a directory of it. top is its path; "": the caller cannot
// get there.
func (t Tree) entrance(who *access.Caller, dir, below inode.Ino) (top string, entered bool) {
	snaps := state.SnapsOf(t.State)
	snap, _ := snaps.Get(dir.Snap())
	switch living := snaps.Origin(dir); {
	case dir == below:
		return t.State.PathOf(dir), true
	case living != snap.Root && living != below:
		return "", false
	case who.Enter(living) != nil:
		return "", true
	default:
		return path.Join(t.State.PathOf(living), inode.SnapDirName, snap.Name), true
	}
}
