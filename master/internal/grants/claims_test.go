package grants

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// emptyRoot is a mount out of whose root all files were moved.
type emptyRoot struct{ Mount }

func (emptyRoot) Reaches(inode.Ino) bool { return false }

// The mount uses its cache until the reply to its claims has arrived, so others must wait for a revocation.
func TestClaimOfAFileThatHasLeftTheRoot(t *testing.T) {
	f := newFixture(t)
	f.m.table.Add(f.file, a, inode.R)
	f.m.sessions[a].Mount = emptyRoot{f.mounts[a]}
	kept := f.m.Confirm(a, Claims{Held: []wire.Held{{Ino: f.file, Rights: inode.R}}})
	f.m.Resume(a, false)
	if held := f.m.Held(f.file, a); len(kept) > 0 || held != inode.R {
		t.Fatalf("the mount keeps %v, and the master waits for %v", kept, held)
	}
	if n := f.answer(); n != 1 || f.m.Held(f.file, a) != 0 {
		t.Errorf("after %d revocations the mount holds %v", n, f.m.Held(f.file, a))
	}
}

// A missing mount may still write and sync the file. A mount whose filter has it by chance must not cache the size.
func TestNoRBesideAPresumedWriter(t *testing.T) {
	f := newFixture(t)
	f.mounts[a].unseen = true
	f.m.sessions[a].summary.add(state.Listed{Ino: f.file, Rights: rw})
	f.m.sessions[b].summary.anywhere = cacheRights
	f.m.Confirm(b, Claims{Cached: inode.FullFilter(), Returning: true})
	f.m.Presume([]uint64{a})
	if holders := f.m.Holders(nil, f.file, 0, inode.R); len(holders) != 2 {
		t.Fatalf("the holders are %+v", holders)
	}
	if got := f.m.Grant(b, f.file, inode.R); got != 0 {
		t.Errorf("granted %v beside the writer", got)
	}
	f.m.Seize(a, f.file, 0)
	if got := f.m.Grant(b, f.file, inode.R); got != inode.R {
		t.Errorf("granted %v after the writer", got)
	}
}
