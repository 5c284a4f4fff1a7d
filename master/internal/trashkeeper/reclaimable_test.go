package trashkeeper

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// wantReclaimable counts in files of 100 bytes with two replicas.
func (f *fixture) wantReclaimable(what string, files uint64) {
	f.T.Helper()
	if got := f.k.Reclaimable(); got != 200*files {
		f.T.Errorf("%s: %d bytes are reclaimable, want %d", what, got, 200*files)
	}
}

// recount ends the count that is under way, or makes a new one.
func (f *fixture) recount() {
	f.Advance(checkInterval)
	for f.k.CountPinned(); len(f.k.pinned.left) > 0; {
		f.k.CountPinned()
	}
}

func TestReclaimable(t *testing.T) {
	f := newFixture(t, Config{})
	f.Apply(&state.UpgradeTrash{})
	f.Create("in a snapshot", 0, 100)
	f.Apply(&state.CreateSnap{Root: inode.Root, Name: "s"})
	f.Apply(&state.Share{From: f.Create("cloned", 1, 100), To: f.Create("clone", 1, 100), Count: 1, Size: 100})
	open := f.Create("open", 2, 100)
	f.remove("in a snapshot", "cloned", "open")
	f.Apply(&state.Hold{Ino: open})
	f.trashFiles("plain")
	f.wantReclaimable("before the count", 4)
	f.recount()
	f.wantReclaimable("after it", 1)
	if got := f.k.ReclaimableOf(400); got != 100 {
		t.Errorf("of 400 bytes %d are reclaimable, want a quarter", got)
	}

	f.remove("clone")
	f.Apply(&state.ReleaseHold{Inos: []inode.Ino{open}})
	f.recount()
	f.wantReclaimable("without the clone and the open", 3)

	f.want(f.start(f.k.Purge, "in a snapshot", "cloned", "clone", "open", "plain"), nil)
	f.wantReclaimable("after a purge", 0)
	f.trashFiles("next")
	f.wantReclaimable("a removal before the next count", 1)
}

func TestCountPinnedBesideAPurge(t *testing.T) {
	f := newFixture(t, Config{})
	f.Apply(&state.UpgradeTrash{})
	f.Mkdir("dir")
	var names []string
	for i := range countStep {
		names = append(names, fmt.Sprint("dir/", i))
		f.Create(names[i], 0, 100)
	}
	f.Create("last", 0, 100)
	f.Apply(&state.CreateSnap{Root: inode.Root, Name: "s"})
	f.remove(append(names, "dir", "last")...)
	f.trashFiles("plain")
	if f.k.CountPinned(); len(f.k.pinned.left) == 0 {
		t.Fatal("the count has taken one step")
	}
	f.wantReclaimable("when all that was counted is in the snapshot", 0)
	f.want(f.start(f.k.Purge, "dir"), nil)
	f.recount()
	f.wantReclaimable("after the count", 1)
}

func TestNothingIsReclaimableUnlessTheTrashYields(t *testing.T) {
	f := newFixture(t, Config{NoReclaim: true})
	f.trashFiles("file")
	f.wantReclaimable("with a file in the trash", 0)
}
