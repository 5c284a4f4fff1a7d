package state

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// The pages that such a chunk lacks are not taken from the chunks before it.
func TestSparseChunkPastTheEndCountsNothing(t *testing.T) {
	s := New(1)
	ses := s.Apply(&Entry{Time: 1, Op: &SessionOpen{}}).Session
	apply := func(op Op) Result { return s.Apply(&Entry{Time: s.Time() + 1, Session: ses, Op: op}) }
	ino := apply(&Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
	apply(&Lease{Ino: ino, Count: 1})
	apply(&Commit{Files: []CommitFile{{Ino: ino, Size: chunk.Size + 1}}})
	apply(&Lease{Ino: ino, First: 3, Count: 1})
	slot, _ := s.fileOf(ino)
	noteHoleFrom(s, slot, 3*chunk.Size)
	if len(s.missing) == 0 {
		t.Fatal("no chunk lacks pages")
	}
	if a, _ := s.Attr(ino); a.Blocks != chunk.Size/statBlock {
		t.Errorf("%d blocks for one full chunk", a.Blocks)
	}
}
