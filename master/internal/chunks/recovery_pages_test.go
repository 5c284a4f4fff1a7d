package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

func TestDeadWritersCodedChunkKeepsItsHoles(t *testing.T) {
	const page = wire.PageSize
	c := originCluster(t, 6, "2", "ec(4,2)")
	for _, s := range c.servers {
		s.more |= wire.Release6
	}
	ino := c.coded()
	loc := c.lease(newMount, ino)
	for _, p := range loc.Stripe.Parts {
		c.server(p.Replicas[0].Server).copies[p.Chunk].filled = []wire.Range{{Len: 2 * page}}
	}
	c.write(loc)
	for _, r := range loc.Replicas { // one page over the first part's data, and two in its hole
		c.server(r.Server).copies[loc.Chunk].filled = []wire.Range{{Off: page, Len: 3 * page}}
	}
	c.Recovery.StartFile(session, ino, false)
	c.pass(time.Second)
	if got, want := c.term.attr(ino).Blocks*512/page, uint64(4*2+2); got != want {
		t.Errorf("%d pages count, want %d", got, want)
	}
}
