package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestCloneWrittenOnAFullDiskLeavesItsSiblings(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	sibling := c.share(ino)
	backup := c.backup()
	c.pass(time.Second)
	c.truncate(sibling, 0)
	for _, s := range c.servers {
		s.brimful = true
	}
	c.must(c.prepare(ino).err)
	c.wantStored(2) // the old copies are gone, so the overwrite takes no space
	c.overwrite(ino, 4096)
	c.pass(time.Second)
	if c.restore(backup); !c.readable(ino) || c.readable(sibling) {
		t.Errorf("the file has %+v, its sibling %+v", c.first(ino), c.first(sibling))
	}
}

// A lease lets the copies be trimmed, so a snapshot in a backup would read zeros under the old number.
func TestCutChunkIsNotLeasedUnderItsNumber(t *testing.T) {
	c := originCluster(t, 2, "2", "2")
	ino := c.written(fileSize)
	c.dropSnapOf(c.inNewSnap(ino))
	was := c.first(ino).Chunk
	c.truncate(ino, 100)
	c.hold(wire.KindClone)
	r := c.prepare(ino)
	c.host.Advance(cloneLimit)
	wantCode(t, "without clones", r.err, status.NoServers)
	if c.hold(0); c.lease(newMount, ino).Chunk == was {
		t.Error("it has kept its number")
	}
}
