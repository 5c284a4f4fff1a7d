package fileproto

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// endless is a system call that does not end.
type endless struct{ Syscall }

// A revocation waits between two parts of an append when the mount connects to a new master.
func TestSplitAppendAcrossFailover(t *testing.T) {
	for kept, want := range map[inode.Rights]bool{inode.R | inode.W: true, inode.R: false} {
		s := newStub(t.Context())
		s.f.Grant(1, inode.R|inode.W, inode.R|inode.W)
		s.f.BeginPart(endless{})
		s.f.EndPart()
		s.f.split.wanted++
		s.f.Confirm(kept)
		if waits := s.f.splits(&wire.RecallItem{}); waits != want {
			t.Errorf("with %v confirmed, the revocation waits: %v", kept, waits)
		}
	}
}
