package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// rescuer gives a chunk a new version whose only good copies are on disks that are mounted read-only: it has a copy
// with that version made elsewhere. Placement cannot, since it leaves a chunk alone that has a lease, and the lease
// cannot end without a new version.
type rescuer struct {
	orders *orders
	plan   *placement.Placement
	disks  *Disks
	health *Health
}

// rescue passes on the answers to m. If none is good and one says status.ReadOnly, it adds that of the chunkserver with
// the new copy. Should there be none, the read-only copy is one to be asked again: it must not pass for lost.
func (r *rescuer) rescue(m *wire.SetVersion, answers acks, done func(acks)) {
	i := slices.IndexFunc(answers, func(a reconcile.Answer[wire.Empty]) bool {
		return status.CodeOf(a.Err) == status.ReadOnly
	})
	if i < 0 || len(reconcile.Good(answers)) > 0 {
		done(answers)
		return
	}
	o, from := r.orders, answers[i].Server
	failed := func(err error) {
		o.log.Warn("a chunk cannot leave a read-only disk", "chunk", m.Chunk, "server", from, "err", err)
		answers[i].Err = status.Errorf(status.Again, "chunk %v cannot leave a read-only disk: %v", m.Chunk, err)
		done(answers)
	}
	if !o.servers.byID[from].ready() || r.disks.table.Unsettled(from) { // the copy may be what a move has left behind
		failed(status.Errorf(status.Again, "another disk of its chunkserver is away, and may have a newer copy"))
		return
	}
	to, ok := r.target(m.Chunk, from, answers)
	if !ok {
		failed(status.NoServers)
		return
	}
	order := &wire.Replicate{Epoch: m.Epoch, Version: m.Version, Loc: wire.ChunkLoc{
		Chunk: m.Chunk, Version: m.Max, Min: m.Min, Valid: chunk.Size,
		Replicas: o.servers.sources(nil, []chunk.Server{from}), Token: o.token(m.Chunk, m.Min, m.Max, false),
	}}
	o.send(to, digestLimit, order, nil, func(err error) {
		switch {
		case err != nil:
			failed(err)
			return
		case to == from:
			answers[i].Err = nil
		default:
			answers = append(answers, reconcile.Answer[wire.Empty]{Server: to})
		}
		done(answers)
	})
}

// target chooses the chunkserver for the new copy: the same if another of its disks has room, else one that has no copy
// which could be of use.
func (r *rescuer) target(id chunk.ID, from chunk.Server, asked acks) (chunk.Server, bool) {
	t := r.orders.servers
	if s := t.byID[from]; s.connected() && !t.draining[from] && s.space().Free >= chunk.Size {
		return from, true
	}
	info, _ := t.host.State().Chunk(id)
	exclude := slices.Clone(r.plan.LeaseSet(id))
	for _, a := range asked {
		exclude = append(exclude, a.Server)
	}
	for _, k := range r.plan.Copies(id) {
		if k.State != placement.Stale {
			exclude = append(exclude, k.Server)
		}
	}
	for _, exclude := range [][]chunk.Server{slices.Concat(exclude, r.health.shunned(info.Lease)), exclude} {
		if set := r.plan.Draw(t.nanos(), placement.Request{Copies: 1, Rule: info.Rule, Exclude: exclude}); len(set) > 0 {
			return set[0], true
		}
	}
	return 0, false
}
