package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/internal/stripe"
	"github.com/varvefs/varve/status"
)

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
}

// Target is where a Rebuild or a Convert makes one part or copy.
type Target struct {
	Part   int // in its stripe
	Server chunk.Server
	Disks  []uint64 // that will do; nil: any
}

// Conversion asks for a chunk to be made anew in another form.
type Conversion struct {
	Chunk   chunk.ID
	Sources []chunk.Server // that will be read
	Size    uint32         // bytes
	Rule    *class.Rule    // with a Code the result is a stripe...
	Copies  int            // ...unless this is not 0: then it is so many copies
}

// Verdict is the answer to a Conversion.
type Verdict uint8

// The verdicts.
const (
	Ordered    Verdict = iota
	NoCapacity         // the servers in question are busy, or repair goes first
	NoPlace            // there are too few failure domains with room
)

// StripeStats counts stripes by what they lack.
type StripeStats struct {
	Stripes    uint64
	Degraded   uint64 // lack parts, and can be read
	Endangered uint64 // of those: one more loss, and they cannot
	Lost       uint64 // fewer than K parts are valid
	Misplaced  uint64 // parts that share a failure domain with another one, or lack their labels
	Rebuilding uint64
}

// Stripes is the part of a Placement that keeps the parts of a stripe apart, and plans their making.
type Stripes struct{ p *Placement }

// Stripes returns that part.
func (p *Placement) Stripes() Stripes { return Stripes{p} }

// Draw chooses the places of all parts of a stripe that a mount writes, each in a failure domain of its own; nil: there
// are too few.
func (t Stripes) Draw(now int64, rule *class.Rule, exclude []chunk.Server) []Target { return nil }

// Check says why the servers that are up cannot hold the stripes of a rule, or nil.
func (t Stripes) Check(rule *class.Rule) error { return nil }

// Fit returns how many bytes of files fit as stripes of a rule.
func (t Stripes) Fit(rule *class.Rule) uint64 { return 0 }

// Convert plans a conversion within the limits of background work. The order counts against them until Done.
func (t Stripes) Convert(now int64, c Conversion) (Order, Verdict) { return Order{}, NoPlace }

// Done ends a Rebuild or a Convert, after the new chunks were entered or given up. failed is the target that is to
// blame, or 0.
func (t Stripes) Done(now int64, order uint64, code status.Code, failed chunk.Server) {}

// Valid counts the parts of a part's stripe that have a valid copy.
func (t Stripes) Valid(part chunk.ID) int { return 0 }

// Stats sums up. It is cheap enough for every tick.
func (t Stripes) Stats() StripeStats { return StripeStats{} }
