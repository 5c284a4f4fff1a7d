package chunks

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// outdate leaves a file's first chunk only the copies that it had before one more write.
func (c *cluster) outdate(ino inode.Ino) {
	old := c.first(ino)
	c.lose(c.overwrite(ino, 1))
	c.write(old)
	for _, r := range old.Replicas {
		c.server(r.Server).die()
		c.server(r.Server).join()
	}
	c.pass(tick) // the master asks for their versions
}

// losses make a file whose first chunk is lost, in each way that Salvage knows.
var losses = map[string]struct {
	rule string
	lose func(c *cluster) inode.Ino
	want wire.RepairReply
}{
	"no copy": {"2", func(c *cluster) inode.Ino {
		ino := c.written(fileSize)
		c.lose(c.first(ino))
		return ino
	}, wire.RepairReply{Erased: 1}},
	"old copies": {"2", func(c *cluster) inode.Ino {
		ino := c.written(fileSize)
		c.outdate(ino)
		return ino
	}, wire.RepairReply{Repaired: 1}},
	"no overlay": {"ec(4,2)", func(c *cluster) inode.Ino {
		ino := c.coded()
		c.lose(c.overwrite(ino, 1))
		return ino
	}, wire.RepairReply{Repaired: 1}},
	"old overlay": {"ec(4,2)", func(c *cluster) inode.Ino {
		ino := c.coded()
		c.overwrite(ino, 1)
		c.outdate(ino)
		return ino
	}, wire.RepairReply{Repaired: 1}},
	"few parts": {"ec(4,2)", func(c *cluster) inode.Ino {
		ino := c.coded()
		c.recode = func(_ *wire.Recode, reply *wire.RecodeReply) { reply.Zeroed = 4096 }
		for _, p := range c.first(ino).Stripe.Parts[:3] {
			c.lose(p.Loc())
		}
		return ino
	}, wire.RepairReply{Erased: 1, ZeroedBytes: 4096}},
}

func (c *cluster) readable(ino inode.Ino) bool {
	locs := c.Replicas.Locate(newMount, ino, 0, 1)
	return len(locs) == 0 || Readable(&locs[0])
}

// One of the files has the chunk's record and the others have aliases: either kind may be salvaged first.
func TestSalvageChangesOnlyItsFile(t *testing.T) {
	for name, loss := range losses {
		for first := range 2 {
			t.Run(fmt.Sprint(name, "/", first), func(t *testing.T) {
				c := codingCluster(t, 7, "", loss.rule)
				files := []inode.Ino{loss.lose(c)}
				files = append(files, c.share(files[0]), c.share(files[0]))
				files[0], files[first] = files[first], files[0]
				for i, ino := range files {
					was, attr := c.first(files[2]), c.term.attr(files[2])
					c.host.Advance(tick)
					if reply, err := c.salvage(ino); err != nil || *reply != loss.want || !c.readable(ino) {
						t.Fatalf("file %d: %+v, %v; readable: %v", i, reply, err, c.readable(ino))
					}
					c.must(c.host.State().Check())
					for _, other := range files[i+1:] {
						if is := c.first(other); c.readable(other) || is.Chunk != was.Chunk || is.Version != was.Version {
							t.Fatalf("with file %d, another has changed from %+v to %+v", i, was, is)
						}
					}
					if i < 2 && c.term.attr(files[2]) != attr {
						t.Fatalf("with file %d, the attributes of another have changed", i)
					}
				}
				if left := c.term.stripes().Reserved(); len(left) > 0 {
					t.Fatalf("%v are still reserved", left)
				}
			})
		}
	}
}

func TestSalvageOfAFileThatHasAChunkTwice(t *testing.T) {
	for name, loss := range losses {
		t.Run(name, func(t *testing.T) {
			c := codingCluster(t, 7, "", loss.rule)
			ino := loss.lose(c)
			c.follow(&state.Share{From: ino, To: ino, At: 1, Count: 1, Size: 64<<20 + fileSize})
			if reply, err := c.salvage(ino); err != nil || reply.Erased+reply.Repaired != 2 {
				t.Fatalf("%+v, %v", reply, err)
			}
			for _, loc := range c.Replicas.Locate(newMount, ino, 0, 2) {
				if !Readable(&loc) {
					t.Errorf("%+v cannot be read", loc)
				}
			}
			c.must(c.host.State().Check())
		})
	}
}

func TestSalvageWithAnOldMaster(t *testing.T) {
	for name, loss := range losses {
		t.Run(name, func(t *testing.T) {
			c := codingCluster(t, 7, "", loss.rule)
			ino := loss.lose(c)
			clone := c.share(ino)
			c.host.Lacks = wire.Substitutes
			_, err := c.salvage(clone)
			if wantCode(t, "a shared chunk", err, status.Unsupported); c.readable(ino) || c.readable(clone) {
				t.Fatal("a file has changed")
			}
			c.truncate(clone, 0)
			if reply, err := c.salvage(ino); err != nil || *reply != loss.want || !c.readable(ino) {
				t.Fatalf("a chunk of one file: %+v, %v", reply, err)
			}
		})
	}
}
