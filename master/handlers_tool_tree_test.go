package master

import (
	"fmt"
	"maps"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestTrashTimeOfATree: a trash time is set where the old one is within bounds, and counted by value, once for each name.
func TestTrashTimeOfATree(t *testing.T) {
	t.Parallel()
	slow(t)
	m, _ := cluster(t, testConfig(t, t.TempDir()), 1)
	a := newMount(t, m).keepAlive()
	top := a.mkdir(inode.Root, "top")
	sub := a.mkdir(top.Ino, "sub")
	for i := range 600 {
		f := a.mkfile(sub.Ino, fmt.Sprint("f", i))
		if i == 0 {
			a.must(&wire.Link{Ino: f.Ino, Parent: top.Ino, Name: "hard"}, &wire.EntryReply{})
		}
	}
	a.must(&wire.Make{Parent: top.Ino, Name: "symlink", Mode: 0o777, Target: "sub", What: inode.Symlink}, &wire.EntryReply{})
	o := newTool(t, m)
	set := func(seconds uint32, least, most *uint32, recursive bool) (r wire.GoalReply) {
		args := wire.TreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(top.Ino), Recursive: recursive}, Trash: &seconds, Least: least, Most: most}
		o.must(wire.AskSet, args, &r)
		return r
	}
	if r := set(3600, nil, nil, true); r.Changed != 602 || r.Unchanged != 1 || r.Denied != 0 {
		t.Fatalf("all: %+v", r)
	}
	if r := set(60, nil, nil, false); r.Changed != 1 || r.Unchanged != 0 {
		t.Fatalf("one: %+v", r)
	}
	hour := uint32(3600)
	if r := set(7200, &hour, &hour, true); r.Changed != 601 || r.Unchanged != 2 {
		t.Fatalf("those that had an hour: %+v", r)
	}
	var r wire.GoalReply
	o.must(wire.AskCount, wire.TreeArgs{Of: wire.CountTrash, GoalArgs: wire.GoalArgs{Ino: uint64(top.Ino), Recursive: true}}, &r)
	if !maps.Equal(r.Files, map[string]uint64{"7200": 601}) || !maps.Equal(r.Dirs, map[string]uint64{"60": 1, "7200": 1}) {
		t.Fatalf("counts: %+v", r)
	}
	if err := o.ask(wire.AskCount, wire.TreeArgs{Of: wire.CountTrash, GoalArgs: wire.GoalArgs{Ino: 99999}}, &r); status.CodeOf(err) != status.NotFound {
		t.Fatalf("an inode that does not exist: %v", err)
	}
}
