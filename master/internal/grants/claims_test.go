package grants

import (
	"testing"

	"github.com/varvefs/varve/inode"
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
