package state

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/inode"
)

// The extra inodes follow links, attributes, moves, owners and clones, and come back from an image.
func TestExtraInodesAddUp(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s, most := New(1), uint64(0)
	dir := must(t, s, 0, &Make{Parent: inode.Root, Name: "dir", What: inode.Dir}).Ino
	session := must(t, s, 0, &SessionOpen{}).Session
	apply := func(op Op) { s.Apply(&Entry{Time: s.Time(), Session: session, Op: op}) }
	for step := range 1000 {
		ino, _ := s.Lookup(dir, fmt.Sprint(rng.IntN(4)))
		switch rng.IntN(8) {
		case 0:
			apply(&SetXattr{Ino: max(ino, dir), Name: inode.XattrCaps, Value: make([]byte, rng.IntN(30_000))})
		case 1:
			for i := FootprintOf(s, ino).Links; i < inode.LinksPerInode; i++ {
				apply(&Link{Ino: ino, Parent: dir, Name: fmt.Sprint(ino, "-", i)})
			}
		default:
			op := sparseOp(s, rng, dir)
			if commit, ok := op.(*Commit); ok {
				commit.Files[0].Kill = true
			}
			apply(op)
		}
		checked(t, s)
		if _, copying := s.Copying(); !copying && step%20 == 0 {
			checked(t, loaded(t, saved(t, s)))
		}
		most = max(most, ExtraInodesBelow(s, inode.Root))
	}
	if most < 5 {
		t.Errorf("there were only %d extra inodes", most)
	}
}
