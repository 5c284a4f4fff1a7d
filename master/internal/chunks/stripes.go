package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxLocatedParts bounds the parts in one reply, so that it fits into wire.MaxBody with long addresses, too. It also
// bounds the tokens that one turn of the loop signs.
const maxLocatedParts = 4096

func (t *term) stripes() state.Stripes { return state.StripesOf(t.host.State()) }

// hasStripes reports whether any chunk is coded.
func (t *term) hasStripes() bool {
	coded, _ := t.stripes().Count()
	return coded > 0
}

// Stripe implements placement.StripeView.
func (v stateView) Stripe(part chunk.ID) (placement.Stripe, bool) {
	all, ok := state.StripesOf(v.st).SiblingsOf(part)
	return placement.Stripe(all), ok
}

// AwaitsCoding implements placement.CodingView.
func (v stateView) AwaitsCoding(id chunk.ID) bool { return v.replicas.awaitsCoding(id) }

// CheckMount returns an error if a chunk of a range is coded and the mount cannot read stripes: it would take the
// overlay for the chunk.
func (r *Replicas) CheckMount(mount Mount, ino inode.Ino, first, count uint32) (err error) {
	if mount.Features.Has(wire.Stripes) || !r.hasStripes() {
		return nil
	}
	r.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		if k.Coded {
			err = status.Errorf(status.Unsupported,
				"inode %d is erasure-coded, which this mount's version cannot read or write; upgrade the mount", ino)
		}
		return err == nil
	})
	return err
}

// CheckLayout returns an error if Locate cannot describe a range to a mount. It must describe all of it or nothing: a
// chunk that is left out is a hole.
func (r *Replicas) CheckLayout(mount Mount, ino inode.Ino, first, count uint32) error {
	if !r.hasStripes() {
		return nil
	}
	parts := 0
	r.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		if k.Coded {
			t, _ := r.stripes().At(&k)
			parts += t.Parts()
		}
		return true
	})
	if parts > maxLocatedParts {
		return status.Errorf(status.TooBig, "inode %d: %d parts in one layout; ask for fewer chunks", ino, parts)
	}
	return r.CheckMount(mount, ino, first, count)
}

// describeStripe lists where the parts are, without tokens. For mount see Servers.addrFor.
func (r *Replicas) describeStripe(mount Conn, t *state.Stripe) *wire.Stripe {
	out := &wire.Stripe{K: t.K, Valid: t.Valid, Hidden: slices.Clone(t.Hidden), Parts: make([]wire.Part, t.Parts())}
	for i, id := range t.List() {
		out.Parts[i] = wire.Part{Chunk: id, Replicas: r.servers.sources(mount, r.plan.Usable(id))}
	}
	return out
}

// stripeFor describes the stripe of a coded chunk to a mount, with a token to read each part that has a replica.
func (r *Replicas) stripeFor(mount *Mount, k *state.ChunkSlot) *wire.Stripe {
	t, _ := r.stripes().At(k)
	out := r.describeStripe(mount.Conn, &t)
	for i := range out.Parts {
		if p := &out.Parts[i]; len(p.Replicas) > 0 {
			p.Token = r.tokens.tokenToReadPart(mount, p, t.Geometry, t.Valid)
		}
	}
	return out
}

// Readable reports whether a location has enough replicas for all of its chunk.
func Readable(loc *wire.ChunkLoc) bool {
	return (loc.Bare || len(loc.Replicas) > 0) && (loc.Stripe == nil || decodable(loc.Stripe))
}

// PartlyReadable reports whether a location has the replicas for some bytes of its chunk.
func PartlyReadable(loc *wire.ChunkLoc) bool {
	there := func(p wire.Part) bool { return len(p.Replicas) > 0 }
	return Readable(loc) || len(loc.Replicas) > 0 || loc.Bare && slices.ContainsFunc(loc.Stripe.Parts[:loc.Stripe.K], there)
}

// decodable reports whether enough parts have a replica, or none is needed.
func decodable(t *wire.Stripe) bool {
	n := 0
	for i := range t.Parts {
		if len(t.Parts[i].Replicas) > 0 {
			n++
		}
	}
	return n >= int(t.K) || t.Valid == 0
}

// gone is wire.ChunkLoc.Gone. A fresh overlay without copies may be one that has not been written, of which only the
// earlier leader knew the set: Replicator.preemptWriters has its lease ended.
func (r *Replicas) gone(loc *wire.ChunkLoc) bool {
	if loc.Stripe != nil && loc.Fresh && !Readable(loc) && decodable(loc.Stripe) {
		return false
	}
	degraded := loc.Stripe != nil &&
		slices.ContainsFunc(loc.Stripe.Parts, func(p wire.Part) bool { return len(p.Replicas) == 0 })
	return (degraded || !Readable(loc)) && !r.servers.Missing() && (!r.searching() || r.stalled())
}

// partSize estimates the bytes of a part.
func (r *Replicas) partSize(id chunk.ID) uint32 {
	t, ok := r.stripes().Of(id)
	if !ok {
		return 0
	}
	return t.Offset(0, t.Length)
}

// partsOf lists the parts of a coded chunk; none for any other.
func (t *term) partsOf(id chunk.ID) []chunk.ID {
	if !t.hasStripes() {
		return nil
	}
	if s, ok := t.stripes().Of(id); ok && s.Chunk == id {
		return slices.Clone(s.List())
	}
	return nil
}
