package state

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

// TestMergeInherits: what a user clones into existing directories inherits from the one in which it lands. Entries of
// earlier versions are applied as they were then.
func TestMergeInherits(t *testing.T) {
	const user, own, foreign, team, crew = 7, 70, 50, 51, 52
	type inherited struct {
		gid  uint32
		goal uint8
	}
	dirs := []struct {
		path      string
		mode, gid uint32
		gives     inherited
	}{
		{"/top", 0o2777, team, inherited{team, 1}},
		{"/top/d", 0o777, team, inherited{own, 2}},
		{"/top/d/shared", 0o2777, crew, inherited{crew, 3}},
		{"/top/d/shared/private", 0o777, crew, inherited{own, 4}},
	}
	lands := map[string]int{ // in or below which of dirs
		"/f": 1, "/shared/f": 2, "/shared/new/private/f": 2, "/shared/private/f": 3, "/shared/z": 2, "/z": 1,
	}
	for _, how := range []uint8{0, CopyPlain, CopyInherit, CopyInherit | CopyPlain} {
		for parent, name := range []string{"d", intoParent} {
			c := newScene(t, true)
			c.make("/s/", "/s/shared/", "/s/shared/new/", "/s/shared/new/private/", "/s/shared/private/")
			for p := range lands {
				c.make("/s" + p)
				c.do(&SetAttr{Ino: c.at("/s" + p), Valid: inode.SetGid, Gid: foreign})
			}
			for _, d := range dirs {
				c.make(d.path + "/")
				c.do(&SetAttr{
					Ino: c.at(d.path), Valid: inode.SetMode | inode.SetGid | inode.SetGoal | inode.SetTrash,
					Mode: d.mode, Gid: d.gid, Goal: d.gives.goal, Trash: uint32(d.gives.goal),
				})
			}
			c.do(&CheckedSnapshot{Snapshot: Snapshot{
				Source: c.at("/s"), Parent: c.at(dirs[parent].path), Name: name, How: how, Uid: user, Gid: own,
			}})
			for c.kept.copying.top == 0 {
				c.do(&SnapshotStep{Most: 1})
			}
			c.do(&SnapshotEnd{})
			for p, in := range lands {
				if how&CopyInherit == 0 {
					in = parent
				}
				a, _ := c.kept.Attr(c.at("/top/d" + p))
				if want := dirs[in].gives; a.Gid != want.gid || how&CopyPlain != 0 && (a.Goal != want.goal || a.Trash != uint32(want.goal)) {
					t.Errorf("how %#x, name %q: %s has group %d, goal %d, trash time %d; want %v", how, name, p, a.Gid, a.Goal, a.Trash, want)
				}
			}
		}
	}
}
