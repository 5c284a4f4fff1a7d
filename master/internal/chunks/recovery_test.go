package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Chunkserver 1 has the synced writes of a dead mount and is away. Chunkserver 2 has the copy from before the lease.
func TestSyncedWritesAreAwaited(t *testing.T) {
	for name, write := range map[string]func(*cluster, inode.Ino) wire.ChunkLoc{
		"the other copy was left out": func(c *cluster, ino inode.Ino) wire.ChunkLoc {
			c.server(2).die()
			loc := c.lease(Mount{}, ino)
			c.write(loc)
			c.server(1).die()
			c.server(2).join()
			c.leadAnew()
			return loc
		},
		"the other copy was set back": func(c *cluster, ino inode.Ino) wire.ChunkLoc {
			loc := c.lease(Mount{}, ino)
			before := *c.server(2).copies[loc.Chunk]
			c.write(loc)
			c.server(1).die()
			c.server(2).die()
			*c.server(2).copies[loc.Chunk] = before
			c.server(2).join()
			c.pass(absenceTime)
			return loc
		},
	} {
		for _, end := range []string{"returns", "is forgotten"} {
			t.Run(name+", and the chunkserver "+end, func(t *testing.T) {
				c := newCluster(t, 2)
				ino, _ := c.store()
				loc, written := write(c, ino), c.server(1)
				noted := len(loc.Replicas) >= wire.NoteReplicas // else the mount commits the size
				if noted {
					written.copies[loc.Chunk].note.Size = 1 << 20
				}
				forget := func(force bool) error {
					_, err := await(c, func(done func(*wire.ForgetReply, error)) {
						c.Decommission.ForgetServer(&wire.ForgetArgs{Server: written.reg.Addr, Force: force}, done)
					})
					return err
				}
				wantCode(t, "forget before the recovery", forget(false), status.Busy)
				c.host.closed = true
				c.Recovery.Start(loc.Chunk)
				if c.pass(10 * time.Minute); !slices.Equal(c.Recovery.Stalled(), []inode.Ino{ino}) {
					t.Fatalf("the files %v wait, and the chunk is %+v", c.Recovery.Stalled(), c.chunk(loc.Chunk))
				}
				wantCode(t, "forget without force", forget(false), status.Busy)
				best := written
				if end == "returns" {
					written.join()
				} else {
					best = c.server(2)
					c.must(forget(true))
				}
				c.pass(2 * time.Second)
				k, size := c.chunk(loc.Chunk), c.term.attr(ino).Size
				if k.Lease != 0 || best.copies[loc.Chunk].version != k.Version || (size == 1<<20) != (noted && best == written) {
					t.Errorf("the chunk is %+v, its best copy %+v, the size %d", k, best.copies[loc.Chunk], size)
				}
			})
		}
	}
}

// A member that has stayed up and has nothing of the lease proves that nothing was synced.
func TestUnwrittenMemberEndsTheWait(t *testing.T) {
	c := newCluster(t, 2)
	ino, _ := c.store()
	loc := c.lease(Mount{}, ino)
	c.server(1).die()
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	if c.pass(time.Second); c.Recovery.Len() != 0 {
		t.Fatal("the recovery waits")
	}
	c.wantValid(loc.Chunk, 2)
}
