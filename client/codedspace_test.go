package client

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// TestAllocateUnderACode: ec(2,1) has the goal 2, and room for a third more than two copies have.
func TestAllocateUnderACode(t *testing.T) {
	a := smallCluster(t, 3, 200<<20).connect(nil)
	stripedFile(t, a, "ec(2,1)")
	df, err := a.StatDir(bg, inode.Root)
	if err != nil {
		t.Fatal(err)
	}
	f := create(t, a, "new") // of which the master may not know yet
	defer f.Close()
	if err := f.Allocate(bg, AllocKeepSize, 0, int64(df.Avail/10*9)); err != nil {
		t.Errorf("most of the %d bytes that are free: %v", df.Avail, err)
	}
	if err := f.Allocate(bg, AllocKeepSize, 0, int64(df.Avail/10*12)); status.CodeOf(err) != status.NoSpace {
		t.Errorf("more than the %d bytes that are free: %v", df.Avail, err)
	}
}
