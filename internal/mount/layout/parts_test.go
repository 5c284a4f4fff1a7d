package layout

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// coded is chunk 7 at index 3, with a stripe whose first part has some number.
func coded(part chunk.ID, valid uint32) wire.ChunkLoc {
	return wire.ChunkLoc{
		Index: 3, Chunk: 7, Version: 1, Valid: valid, Bare: true,
		Stripe: &wire.Stripe{K: 2, Valid: valid, Parts: []wire.Part{{Chunk: part}, {}, {}}},
	}
}

// leaseCoded returns a cache with a lease on such a chunk, at whose parts a read has failed.
func leaseCoded(t *testing.T) (*Cache, writes, Ticket) {
	t.Helper()
	c, w := new(Cache), writes{3: {Loc: coded(100, 500), Leased: true, Valid: true}}
	c.SetWriter(w)
	if _, stale := c.StaleParts(3); stale {
		t.Fatal("the parts of a new lease are stale")
	}
	loc, _, _ := c.Lookup(3)
	c.Invalidate(loc)
	ticket, stale := c.StaleParts(3)
	if !stale {
		t.Fatal("the master is not asked after a failed read")
	}
	return c, w, ticket
}

func wantStripe(t *testing.T, c *Cache, part chunk.ID, valid uint32) {
	t.Helper()
	loc, _, exists := c.Lookup(3)
	if !exists || loc.Bare || loc.Stripe.Parts[0].Chunk != part || loc.Stripe.Valid != valid {
		t.Errorf("%+v with %+v; want an overlay, part %v and %d bytes", loc, loc.Stripe, part, valid)
	}
	if _, stale := c.StaleParts(3); stale {
		t.Error("the parts are stale")
	}
}

func TestEmptyOverlayIsBare(t *testing.T) {
	var c Cache
	loc := coded(100, 500)
	loc.Bare = false
	c.SetWriter(writes{3: {Loc: loc, Leased: true, Valid: true, Empty: true}})
	if got, known, exists := c.Lookup(3); !known || !exists || !got.Bare {
		t.Errorf("%+v, known %v, exists %v", got, known, exists)
	}
}

// TestNewerParts: the master's parts go with the writer's Valid, through a truncation and beyond the lease.
func TestNewerParts(t *testing.T) {
	c, w, ticket := leaseCoded(t)
	failed, _, _ := c.Lookup(3)
	lease := w[3]
	cut := *lease.Loc.Stripe
	cut.Valid, lease.Loc.Stripe = 200, &cut
	w[3] = lease
	c.LearnParts(ticket, []wire.ChunkLoc{coded(101, 500)})
	c.Invalidate(failed) // by a second read
	wantStripe(t, c, 101, 200)
	delete(w, 3)
	c.Put(lease.Loc)
	c.Invalidate(failed)
	wantStripe(t, c, 101, 200)
	loc, _, _ := c.Lookup(3)
	c.Invalidate(loc)
	if _, known, _ := c.Lookup(3); known {
		t.Error("the location stays after a failed read")
	}
}

// TestPartsOlderThanSeal: what the master has said before the mount replaced the stripe is not used.
func TestPartsOlderThanSeal(t *testing.T) {
	for _, answerFirst := range []bool{true, false} {
		c, w, ticket := leaseCoded(t)
		if answerFirst {
			c.LearnParts(ticket, []wire.ChunkLoc{coded(101, 500)})
		}
		w[3] = Write{Loc: coded(200, 900), Leased: true, Valid: true}
		wantStripe(t, c, 200, 900)
		loc, _, _ := c.Lookup(3)
		c.Invalidate(loc)
		c.LearnParts(ticket, []wire.ChunkLoc{coded(101, 500)})
		ticket, _ = c.StaleParts(3)
		other := coded(300, 900)
		other.Chunk++
		c.LearnParts(ticket, []wire.ChunkLoc{other})
		wantStripe(t, c, 200, 900)
	}
}
