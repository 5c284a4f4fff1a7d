package chunkd

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The executor imports its own part and writes the others: both ways lead into the room of full disks.
func TestRecodeReclaimsOnFullDisks(t *testing.T) {
	c := newStripeCase(t, 128<<10, func(cfg *Config) { cfg.Limit, cfg.SegmentSize = 24<<20, 1<<20 })
	filling := data(32<<10, 2)
	for _, s := range c.servers {
		for _, d := range s.shelf.all() {
			var err error
			for id := chunk.ID(1000); err == nil; id++ {
				_, err = d.store.Write(segment.Write{Chunk: id, Version: 1, Create: true, Data: filling})
			}
		}
	}
	c.order(c.servers[0], c.toStripe(c.first()), status.NoSpace)
	m := c.toStripe(c.first())
	m.Reclaim = true
	c.order(c.servers[0], m, status.OK)
}

func TestNoReclaimForBytesThatClonesKeep(t *testing.T) {
	c := newStripeCase(t, 128<<10, nil)
	order := func(s *Server, reclaim bool, want status.Code) {
		t.Helper()
		m := c.toStripe(c.first())
		m.Reclaim = reclaim
		c.order(s, m, want)
	}
	order(c.servers[1], true, wire.NoReclaim) // it cannot tell
	source := c.servers[0]
	must(t, c.m.order(source, &wire.Clone{Epoch: 7, From: 1, Version: 1, To: 2, ToVersion: 1}, nil))
	order(source, true, wire.NoReclaim)
	order(source, false, status.OK)
	must(t, c.m.order(source, &wire.Delete{Epoch: 7, Copies: []wire.Copy{{Chunk: 2, Version: 1}}}, nil))
	order(source, true, status.OK)
}
