package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// stripeCensus looks at the parts of single stripes, for what Census and ClassCensus tell.
type stripeCensus struct{ replicas *Replicas }

func (c stripeCensus) table() state.Stripes { return state.StripesOf(c.replicas.host.State()) }

// worth returns how many copies are as safe as the stripe of a Coded chunk, and how many it would be with all its parts.
func (c stripeCensus) worth(id chunk.ID) (now, whole int) {
	t, ok := c.table().Of(id)
	if !ok {
		return 0, 0
	}
	return class.Worth(t.Geometry, c.replicas.plan.Stripes().Valid(t.IDs[0])), class.Worth(t.Geometry, t.Parts())
}

// lost reports whether a chunk is Coded, and its stripe has too few parts to be read.
func (c stripeCensus) lost(k *state.ChunkSlot) bool {
	if !k.Coded {
		return false
	}
	now, _ := c.worth(k.ID)
	return now == 0
}

// lostWithHost reports whether the stripe of a Coded chunk survives the loss of any one part, but not that of one host.
func (c stripeCensus) lostWithHost(id chunk.ID) bool {
	t, _ := c.table().Of(id)
	valid, most, onHost := 0, 0, map[string]int{}
	for _, part := range t.List() {
		if where := c.replicas.Valid(part); len(where) > 0 {
			host := c.replicas.locator.siteOf(where[0]).host
			onHost[host]++
			valid, most = valid+1, max(most, onHost[host])
		}
	}
	return valid > int(t.K) && valid-most < int(t.K)
}

// awayWith returns a chunkserver that is away and may have a part which the stripe of a Coded chunk lacks; "": none.
func (c stripeCensus) awayWith(id chunk.ID) string {
	t, _ := c.table().Of(id)
	for _, part := range t.List() {
		if len(c.replicas.Valid(part)) > 0 {
			continue
		}
		for _, k := range c.replicas.plan.Copies(part) {
			if !k.Up && k.State != placement.Stale {
				return k.Server.String()
			}
		}
	}
	return ""
}

// lostFrom is the position of MissingFrom at which the chunks with a lost stripe begin. JavaScript counts up to 2^53.
const lostFrom = 1 << 50

// lostChunksFrom is MissingFrom for the chunks whose stripe is lost. It walks the tree's chunks, since several may have
// one stripe, and each has files of its own.
func (c *Census) lostChunksFrom(at uint32, away []inventory.Disk, found func(chunk.ID, wire.MissingChunk) bool) uint64 {
	const stride = 64 // places after which it can stop
	stripes, more := stripeCensus{c.replicas}, true
	for n := 0; more && n < ScanStep; n += stride {
		at = c.host.State().ChunksFrom(at, stride, func(k state.ChunkInfo) {
			if !stripes.lost(&k.ChunkSlot) {
				return
			}
			out := wire.MissingChunk{ID: k.ID.String(), Ino: uint64(k.Ino), Index: k.Index, Why: wire.WhyFewParts}
			if out.Server = stripes.awayWith(k.ID); out.Server == "" {
				out.Server, out.Disk = c.mayHaveAnything(away)
			}
			more = found(k.ID, out) && more
		})
		if at == 0 {
			return 0
		}
	}
	return lostFrom + uint64(at)
}

// stripes is the part of the status about stripes.
func (c *Census) stripes() wire.StripeStatus {
	p, work := c.replicas.plan.Stripes().Stats(), c.converter.Stats()
	coded, parts := state.StripesOf(c.host.State()).Count()
	return wire.StripeStatus{
		Chunks: coded, Stripes: p.Stripes, Parts: parts, Degraded: p.Degraded, Endangered: p.Endangered, Lost: p.Lost,
		Weak: p.Weak, Uneven: p.Uneven,
		Misplaced: p.Misplaced, Rebuilding: p.Rebuilding, Waiting: work.Waiting + work.Blocked, Converting: work.Running,
	}
}
