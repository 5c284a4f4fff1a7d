package chunks

import (
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A writer reports how many pages of a sparse chunk are filled when it ends its lease. For a dead one the master counts
// them, or quotas would count the chunk as full.

// mapLimit is how long the end of a lease waits for the map of a replica.
const mapLimit = 5 * time.Second

// countPages calls done with the filled pages of a chunk that has a good copy on a server; 0: they are not known.
func (r *Recovery) countPages(lost *reconcile.Lost, on chunk.Server, done func(pages uint32)) {
	if t, coded := r.stripes().Of(lost.ID); coded {
		r.countCodedPages(&t, on, done)
		return
	}
	var pages uint32
	if i := slices.IndexFunc(lost.Digests, func(a reconcile.Answer[wire.DigestReply]) bool { return a.Server == on }); i >= 0 {
		pages = lost.Digests[i].Reply.Pages
	}
	done(pages)
}

// countCodedPages joins the maps of the overlay and the data parts, as a mount does. One that is not known counts as full.
func (r *Recovery) countCodedPages(t *state.Stripe, overlayOn chunk.Server, done func(pages uint32)) {
	loc, maps := wire.ChunkLoc{Stripe: r.replicas.describeStripe(nil, t)}, make([][]wire.Range, 1+t.K)
	group := r.host.Waits().Group(func() { done(wire.PagesOf(readplan.Filled(&loc, maps[0], maps[1:]))) })
	defer group.Add()()
	ask := func(into *[]wire.Range, id chunk.ID, on ...chunk.Server) {
		if *into = readplan.Unknown(); len(on) == 0 {
			return
		}
		if s := r.servers.byID[on[0]]; !s.connected() || !s.conn.Features().Has(wire.Release6) {
			return
		}
		reply, answered := new(wire.MapReply), group.Add()
		r.orders.send(on[0], mapLimit, &wire.Digest{Epoch: r.host.Epoch(), Chunk: id, Map: true}, reply, func(err error) {
			if err == nil {
				*into = reply.Ranges
			}
			answered()
		})
	}
	ask(&maps[0], t.Chunk, overlayOn)
	for i, id := range t.IDs[:t.K] {
		ask(&maps[1+i], id, r.replicas.Valid(id)...)
	}
}

// logPages follows endLease, by which a chunk counts as full.
func (r *Recovery) logPages(id chunk.ID, pages uint32) {
	c, _ := r.host.State().Chunk(id)
	if pages == 0 || c.Lease == 0 || !r.host.MastersHave(wire.Release5) {
		return
	}
	if begins := uint64(c.Index) * chunk.Size; begins+uint64(pages)*wire.PageSize >= min(r.attr(c.Ino).Size, begins+chunk.Size) {
		return
	}
	file := state.CommitFile{Ino: c.Ino, Mtime: math.MinInt64, Ended: []state.LeaseEnd{{Index: c.Index, Version: chunk.Version(pages)}}}
	r.host.Log(&state.SharedCommit{Commit: state.Commit{Files: []state.CommitFile{file}}}, nil) // which keeps size and mtime
}
