package state

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestInheritedChunkIsFreedWithItsLastSnap(t *testing.T) {
	c := newScene(t, true)
	c.make("/d/", "/d/f")
	file := c.at("/d/f")
	c.write(file, 100)
	older := c.takeSnap("/d")
	c.do(&SetAttr{Ino: file, Valid: inode.SetMode})
	newer := c.takeSnap("/d")
	c.do(&SetAttr{Ino: file, Valid: inode.SetSize})
	for chunks, ids := range [][]inode.SnapID{{newer}, {older, newer}} {
		count := SpaceCount{IDs: ids}
		SnapsOf(c.kept).StepSpace(&count, func() bool { return true })
		if count.Chunks != uint64(chunks) || count.Versions != uint64(len(ids)) {
			t.Errorf("removing %v would free %+v, want %d chunks", ids, count.SnapSpace, chunks)
		}
	}
}
