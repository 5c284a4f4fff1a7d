package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
)

// A part of a stripe has a slot like any chunk with goal 1, and is reported, verified, copied and deleted like one.
// Which parts belong together is not kept here: the View is asked whenever that matters (siblings.go).

// StripeView is a View that knows stripes. For View.Chunk a part is a chunk with Goal 1 and Want.Part.
type StripeView interface {
	View
	// Stripe returns the stripe of a part.
	Stripe(part chunk.ID) (Stripe, bool)
}

// Stripe is the parts that a part belongs with.
type Stripe struct {
	stripe.Geometry
	IDs  [stripe.MaxParts]chunk.ID
	Rule *class.Rule // of its class: Rule.Part says where parts belong

	Copies int // that it should be as safe as, by its class; 0: as many as its own code is worth
}

// Target is where a Rebuild or a Convert makes one part or copy.
type Target struct {
	Part   int // in its stripe; 0 for a copy
	Server chunk.Server
	Disks  []uint64 // that will do; nil: any
}

// StripeStats counts stripes by what they lack.
type StripeStats struct {
	Stripes    uint64
	Degraded   uint64 // lack parts, and can be read
	Endangered uint64 // of those: one more loss, and they cannot
	Lost       uint64 // fewer than K parts are valid
	Lacking    uint64 // parts that the degraded ones lack
	Misplaced  uint64 // parts that share a host, are too many in a zone or lack their labels, and do not drain
	Rebuilding uint64
	Weak       uint64 // have all parts, but fewer parity parts than their class asks for
	Uneven     uint64 // have more than M parts in a rack, which their rule allows, and could have fewer there
}

// stripeState is what a Placement keeps for stripes beside its slots. None of it grows with their number.
type stripeState struct {
	view      StripeView // nil: there are no stripes
	stats     StripeStats
	misplaced Misplaced          // parts
	recodes   map[uint64]*recode // in flight, by their orders
	targets   map[chunk.ID]site  // where the parts that are being rebuilt are going to be
	checks    checkCache
	reliefs   uint64 // see Reliefs

	restartsUntil int64 // see Restarting
}

func newStripeState(view View) stripeState {
	knows, _ := view.(StripeView)
	return stripeState{view: knows, recodes: map[uint64]*recode{}, targets: map[chunk.ID]site{}}
}

// Stripes is the part of a Placement that keeps the parts of a stripe apart, and plans their making.
type Stripes struct{ p *Placement }

// Stripes returns that part.
func (p *Placement) Stripes() Stripes { return Stripes{p} }

// Draw chooses the places of all parts of a stripe that a mount writes, each on a host of its own and spread over the
// racks, in the order of the parts; nil: there are too few.
func (t Stripes) Draw(now int64, rule *class.Rule, exclude []chunk.Server) []Target {
	if !t.Possible(rule) {
		return nil
	}
	var barred serverSet
	for _, id := range exclude {
		if i, ok := t.p.lookup(id); ok {
			barred.add(i)
		}
	}
	q := partSearch{p: t.p, now: now, size: rule.Code().PartSize()}
	return give(q.newStripe(rule, &barred))
}

// Valid counts the parts of a part's stripe that have a valid copy.
func (t Stripes) Valid(part chunk.ID) int {
	var sb siblings
	if !sb.complete(t.p, part) {
		return 0
	}
	return sb.valid
}

// Stats sums up. It is cheap enough for every tick. After a server has gone it lags behind until the sweep has ended.
func (t Stripes) Stats() StripeStats {
	st := &t.p.stripes
	stats := st.stats
	stats.Misplaced = st.misplaced.Chunks - st.misplaced.Draining
	return stats
}

// LostFrom is MissingFrom for the stripes that are lost. It names the first part of each.
func (t Stripes) LostFrom(at, n uint64, fn func(chunk.ID) bool) (next uint64) {
	return t.p.table.walk(at, n, func(s *slot) bool { return s.stripe&stripeLost != 0 }, fn)
}
