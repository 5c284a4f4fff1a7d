package chunks

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// fileSize is that of the files of these tests.
const fileSize = 8 << 20

var (
	newMount = Mount{Features: wire.Stripes}
	ec42     = stripe.Geometry{K: 4, M: 2}
)

// codingCluster makes a cluster whose chunkservers know stripes, and whose root has a class with these rules.
func codingCluster(t *testing.T, servers int, rules ...string) *cluster {
	c := newCluster(t, 0)
	c.host.applied = func(e *state.Effects) { c.Applied(e) }
	for range servers {
		s := c.addServer()
		s.more = wire.Stripes | wire.Credentials
		s.join()
	}
	c.defineRoot(rules...)
	return c
}

// serveRecode makes the targets of an order. The test fails if its sources would not do.
func (c *cluster) serveRecode(m *wire.Recode, reply *wire.RecodeReply) {
	c.recodes = append(c.recodes, m)
	if reply.Length = min(m.From.Valid, fileSize); c.recode != nil {
		c.recode(m, reply)
	} else if !Readable(&m.From) {
		c.t.Errorf("an order to read %+v", m.From)
	}
	for _, p := range m.To {
		c.write(p.Loc())
	}
}

func (s *fakeServer) measure(m *wire.Measure, reply *wire.MeasureReply) {
	reply.Bytes = make([]uint32, len(m.Chunks))
	for i, id := range m.Chunks {
		if k := s.copies[id]; k != nil {
			reply.Bytes[i] = k.size
		}
	}
}

// hold has the answers to all orders of a kind held back, until release.
func (c *cluster) hold(kind wire.Kind) {
	for _, s := range c.servers {
		s.late = kind
	}
}

// release queues the answers that were held back. It does not run the host.
func (c *cluster) release() {
	for _, s := range c.servers {
		for _, answer := range s.held {
			answer()
		}
		s.late, s.held = 0, nil
	}
}

// changeLeader is failOver with what was under way dropped.
func (c *cluster) changeLeader() {
	c.host.Depose()
	c.hold(0)
	c.failOver()
}

// lease does what the loop does for a wire.Lease on the first chunk.
func (c *cluster) lease(mount Mount, ino inode.Ino) wire.ChunkLoc {
	c.t.Helper()
	r := c.prepare(ino)
	c.must(r.err)
	var placed Placed
	if r.have.All == r.have.Bare {
		c.must(c.Placer.Next(&placed, session, ino, 0))
	}
	c.follow(&state.Lease{Ino: ino, Count: 1})
	return c.Leases.Granted(session, mount, ino, 0, 1, &placed)[0]
}

// commit ends a lease, and gives the file a size.
func (c *cluster) commit(ino inode.Ino, loc wire.ChunkLoc, size uint64, written bool) {
	ended := c.Leases.Ending(session, []state.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: written}})
	file := state.CommitFile{Ino: ino, Size: size, Mtime: c.host.Now().UnixNano(), Ended: ended}
	c.follow(&state.Commit{Files: []state.CommitFile{file}})
	c.Leases.Ended(ended)
}

func (c *cluster) emptyFile() inode.Ino {
	c.files++
	return c.host.Apply(&state.Make{Parent: inode.Root, Name: fmt.Sprint(c.files), What: inode.File}).Ino
}

// writeCopies writes so many bytes to the copies of a leased chunk.
func (c *cluster) writeCopies(loc wire.ChunkLoc, bytes uint32) {
	c.write(loc)
	for _, r := range loc.Replicas {
		c.server(r.Server).copies[loc.Chunk].size = bytes
	}
}

// overwrite writes some bytes of the first chunk of a file, under a lease of their own.
func (c *cluster) overwrite(ino inode.Ino, bytes uint32) wire.ChunkLoc {
	c.t.Helper()
	loc := c.lease(newMount, ino)
	c.writeCopies(loc, bytes)
	c.commit(ino, loc, max(c.term.attr(ino).Size, uint64(bytes)), true)
	return loc
}

// written makes a file that has copies.
func (c *cluster) written(size uint32) inode.Ino {
	c.t.Helper()
	ino := c.emptyFile()
	c.overwrite(ino, size)
	return ino
}

// coded makes a file that has a stripe.
func (c *cluster) coded() inode.Ino {
	c.t.Helper()
	ino := c.written(fileSize)
	c.pass(stripeDelay + time.Second)
	if !c.first(ino).Bare {
		c.t.Fatalf("the file is not coded: %+v", c.Converter.Stats())
	}
	return ino
}

// first locates the first chunk of a file.
func (c *cluster) first(ino inode.Ino) wire.ChunkLoc {
	return c.Replicas.Locate(newMount, ino, 0, 1)[0]
}

// wantStripe checks that a file's first chunk is Bare, and has all parts of a geometry on different chunkservers.
func (c *cluster) wantStripe(ino inode.Ino, want stripe.Geometry) *wire.Stripe {
	c.t.Helper()
	loc := c.first(ino)
	if !loc.Bare || len(loc.Replicas)+len(loc.Token) > 0 || stripe.Of(loc.Stripe.K, len(loc.Stripe.Parts)) != want {
		c.t.Fatalf("%+v is no bare chunk of %v: %+v", loc, want, c.Converter.Stats())
	}
	seen := map[chunk.Server]bool{}
	for _, p := range loc.Stripe.Parts {
		if len(p.Replicas) != 1 || seen[p.Replicas[0].Server] || c.server(p.Replicas[0].Server).copies[p.Chunk] == nil {
			c.t.Fatalf("part %v is on %v, others on %v", p.Chunk, p.Replicas, seen)
		}
		seen[p.Replicas[0].Server] = true
	}
	return loc.Stripe
}

// wantCopies checks that a file's first chunk has so many copies, and no stripe.
func (c *cluster) wantCopies(ino inode.Ino, want int) {
	c.t.Helper()
	if loc := c.first(ino); loc.Stripe != nil || len(loc.Replicas) != want {
		c.t.Fatalf("%+v is no chunk with %d copies: %+v", loc, want, c.Converter.Stats())
	}
}

// wantStored checks how many copies and parts the connected chunkservers have, and that nothing is reserved.
func (c *cluster) wantStored(want int) {
	c.t.Helper()
	have := 0
	for _, s := range c.servers {
		if s.conn.err == nil {
			have += len(s.copies)
		}
	}
	if reserved := c.term.stripes().Reserved(); have != want || len(reserved) > 0 {
		c.t.Fatalf("%d copies and parts, want %d; reserved: %v", have, want, reserved)
	}
}

// lose has the chunkservers of a chunk or a part lose it.
func (c *cluster) lose(loc wire.ChunkLoc) {
	for _, r := range loc.Replicas {
		s := c.server(r.Server)
		delete(s.copies, loc.Chunk)
		c.must(c.Registry.Trouble(s.conn, &wire.Trouble{Lost: []chunk.ID{loc.Chunk}}))
	}
}

// share makes a file that has the first chunk of another.
func (c *cluster) share(from inode.Ino) inode.Ino {
	to := c.emptyFile()
	c.follow(&state.Share{From: from, To: to, Count: 1, Size: c.term.attr(from).Size})
	return to
}

func (c *cluster) truncate(ino inode.Ino, size uint64) {
	c.follow(&state.SetAttr{Ino: ino, Valid: inode.SetSize, Size: size})
}
