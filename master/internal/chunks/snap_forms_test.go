package chunks

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// snapRoot takes a snapshot of all files.
func (c *cluster) snapRoot() inode.SnapID {
	c.files++
	c.host.Apply(&state.UpgradeTrash{})
	return c.host.Apply(&state.CreateSnap{Root: inode.Root, Name: fmt.Sprint(c.files)}).Ino.Snap()
}

func (c *cluster) dropSnaps(ids ...inode.SnapID) {
	c.follow(&state.RemoveSnaps{IDs: ids})
	c.follow(&state.ReapSnaps{Most: math.MaxUint32})
}

// wantRecodes lets all chunks rest, and checks how many conversions there have been, and that none waits.
func (c *cluster) wantRecodes(want int) {
	c.t.Helper()
	if c.pass(3 * stripeDelay); len(c.recodes) != want || c.Converter.Stats().Waiting > 0 {
		c.t.Fatalf("%d conversions, want %d: %+v", len(c.recodes), want, c.Converter.Stats())
	}
}

func TestFoldsUnderSnaps(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino, first := c.coded(), c.snapRoot()
	c.overwrite(ino, fileSize/3)
	c.wantRecodes(1)
	c.dropSnaps(first)
	c.wantRecodes(2)

	var ids []inode.SnapID
	for range 3 {
		ids = append(ids, c.snapRoot())
		c.overwrite(ino, 2*fileSize/3)
	}
	c.wantRecodes(3) // of the living file
	c.wantStripe(ino, ec42)
	c.dropSnaps(ids...)
	c.wantRecodes(3)
	c.wantStored(6)
}

func TestCodingUnderSnaps(t *testing.T) {
	c := codingCluster(t, 6, "2", "ec(4,2)")
	ino := c.written(fileSize)
	var ids []inode.SnapID
	for range 3 {
		ids = append(ids, c.snapRoot())
		c.overwrite(ino, fileSize)
	}
	last := c.snapRoot()
	c.wantRecodes(1)
	c.wantStripe(ino.In(last), ec42)
	for _, id := range ids {
		c.wantCopies(ino.In(id), 3)
	}
}

// TestCloneUnderSnaps: snapshots come and go while the chunkservers clone a chunk for a writer.
func TestCloneUnderSnaps(t *testing.T) {
	for _, removed := range []bool{false, true} {
		c := codingCluster(t, 2, "", "2")
		ino := c.written(fileSize)
		ids, old := []inode.SnapID{c.snapRoot()}, c.first(ino).Chunk
		c.hold(wire.KindClone)
		c.prepare(ino)
		if ids = append(ids, c.snapRoot()); removed {
			c.dropSnaps(ids[0])
			ids = ids[1:]
		}
		c.release()
		c.pass(time.Second)
		written := c.overwrite(ino, 1).Chunk
		for _, id := range ids {
			if has := c.first(ino.In(id)).Chunk; has != old || has == written {
				t.Fatalf("snapshot %d has chunk %v and had %v; %v was written", id, has, old, written)
			}
		}
		c.dropSnaps(ids...)
		for _, s := range c.servers {
			s.die()
			s.join()
		}
		c.pass(5 * time.Minute)
		c.wantStored(2)
	}
}
