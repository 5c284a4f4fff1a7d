package grants

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
)

// read and write acquire as the loop does, and return the revocations that this took.
func (f *fixture) read(id uint64) int {
	f.m.RevokeWriter(nil, id, f.file)
	defer f.m.Grant(id, f.file, inode.R)
	return f.answer()
}

func (f *fixture) write(id uint64) int {
	f.m.RevokeOthers(nil, id, f.file, rw)
	defer f.m.Grant(id, f.file, rw)
	return f.answer()
}

func TestMigratoryFile(t *testing.T) {
	f := newFixture(t)
	f.write(a)
	f.read(b)
	f.write(b)
	for _, id := range []uint64{c, d, a} {
		if n := f.read(id) + f.write(id); n != 1 {
			t.Errorf("a read and a write take %d revocations", n)
		}
	}
	f.read(b) // which only follows the file
	f.write(a)
	if f.read(b); f.m.Held(f.file, a) != inode.R {
		t.Errorf("beside a follower the writer keeps %v", f.m.Held(f.file, a))
	}
}

func TestCrowdedDirectory(t *testing.T) {
	f := newFixture(t)
	dir := f.Mkdir("d")
	f.m.RevokeName(nil, a, dir, "x")
	f.m.RevokeName(nil, b, dir, "y")
	if got := f.m.Grant(b, dir, inode.R); got != inode.R {
		t.Errorf("a mount that takes turns gets %v", got)
	}
	f.marked = true
	f.m.RevokeName(nil, a, dir, "z")
	f.marked = false
	if got := f.m.Grant(a, dir, inode.R); got != 0 {
		t.Errorf("after changes that overlap a mount gets %v", got)
	}
	f.Advance(100 * time.Millisecond)
	if got := f.m.Grant(a, dir, inode.R); got != inode.R {
		t.Errorf("when all is quiet a mount gets %v", got)
	}
}
