package master

import (
	"slices"
	"strconv"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// TestActivity: what mounts tell of their programs is in the status, the operations and the list of the busiest. They are asked
// who is busy only while somebody wants to know.
func TestActivity(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 1)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	f := a.mkfile(inode.Root, "f")
	o := newTool(t, m)
	id := func(mt *mount) string { return strconv.FormatUint(mt.session.Session, 10) }
	counts := make([]uint64, 3) // an earlier version knew fewer
	counts[wire.CallGetAttr] = 5
	tell := func(mt *mount, msg *wire.Activity) (watched bool) {
		t.Helper()
		var r wire.ActivityReply
		mt.must(msg, &r)
		return r.WatchMillis > 0
	}
	if tell(a, &wire.Activity{Nanos: 2e9, Did: wire.Usage{Ops: 10, Read: 4096, Written: 20}, This: counts, Last: []uint64{7}}) {
		t.Error("a mount has to watch though nobody asks")
	}
	s := m.Status().Mounts[0]
	if s.OpsRate != 5 || s.Read != 2048 || s.Written != 10 {
		t.Errorf("rates of a mount: %+v", s)
	}
	var list wire.OperationList
	o.must(wire.AskOperations, nil, &list)
	if len(list.Mounts) != 2 || len(list.Names) != int(wire.CallKinds) || slices.Index(list.Names, "write") != 15 {
		t.Fatalf("operations %+v", list)
	}
	x, y := list.Mounts[0], list.Mounts[1]
	// The clock may have come to the next hour since.
	if x.Session != id(a) || len(x.This) != len(list.Names) || x.This[wire.CallGetAttr]+x.Last[wire.CallGetAttr] != 5 || y.This[wire.CallGetAttr] != 0 {
		t.Errorf("operations %+v", list.Mounts)
	}

	var top wire.Top
	o.must(wire.AskTop, nil, &top)
	if top.Seconds != 0 || len(top.Mounts) != 2 || top.Mounts[0].Name != "host:/mnt" || top.Users == nil || top.Files == nil || len(top.Servers) != 1 || top.Servers[0].Name != servers[0].addr {
		t.Errorf("before the mounts have told who is busy: %+v", top)
	}
	for mt, ops := range map[*mount]uint64{a: 100, b: 50} {
		busy := &wire.Activity{Nanos: 1e9, Watched: 1e9, Did: wire.Usage{Ops: ops}}
		busy.Users = []wire.Usage{{ID: 1000, Ops: ops - 9}, {ID: 0, Ops: 9}}
		busy.Files = []wire.Usage{{ID: uint64(f.Ino), Ops: ops}}
		if !tell(mt, busy) {
			t.Error("somebody asks who is busy, and the mount is not told")
		}
	}
	o.must(wire.AskTop, nil, &top)
	file := func(mt *mount, ops uint64) wire.TopEntry {
		return wire.TopEntry{Name: "/f", Session: id(mt), Ino: uint64(f.Ino), Ops: ops}
	}
	if top.Seconds != 1 || !slices.Equal(top.Users, []wire.TopEntry{{Name: "1000", Ops: 132}, {Name: "0", Ops: 18}}) || !slices.Equal(top.Files, []wire.TopEntry{file(a, 100), file(b, 50)}) {
		t.Errorf("top %+v", top)
	}
	for _, mt := range []*mount{a, b} {
		tell(mt, &wire.Activity{Nanos: 1e9})
	}
	o.must(wire.AskTop, nil, &top)
	if top.Seconds == 0 || len(top.Mounts) != 2 || len(top.Users)+len(top.Files) != 0 {
		t.Errorf("when nobody does anything: %+v", top)
	}
}
