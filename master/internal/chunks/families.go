package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// Chunks that share stored bytes travel together: see placement.Families. This file finds out which they are.

// sendChecked sends the orders of a batch of copies or moves. It first asks the source about the chunks that are not known
// to have a family: one round trip, for which the source loads the maps that the copy needs anyway. Placement gets back
// the orders of those that have one.
func (r *Replicator) sendChecked(batch []placement.Order) {
	m, reply := &wire.FindKin{Epoch: r.host.Epoch()}, new(wire.KinReply)
	for _, o := range batch {
		if r.sharing && o.Family == 0 {
			if k, _ := r.host.State().Chunk(o.Chunk); !k.Part {
				m.Chunks = append(m.Chunks, o.Chunk)
			}
		}
	}
	if len(m.Chunks) == 0 {
		r.sendCopies(batch)
		return
	}
	source := batch[0].Server
	if batch[0].Kind == placement.Replicate {
		source = batch[0].From[0]
	}
	r.orders.send(source, kinLimit, m, reply, func(err error) {
		var left []chunk.ID
		if err == nil && len(reply.Families) > 0 {
			r.learn(source, reply.Families)
			left = m.Chunks[max(0, len(m.Chunks)-int(reply.Left)):]
		}
		r.sendCopies(r.withdraw(batch, left))
	})
}

// withdraw returns the orders of a batch that stand. A source that was slow may have named no family, while another one
// has. Nor do the orders stand for chunks that the source has left: beside some that have kin they are likely to have some
// too, and are asked about again.
func (r *Replicator) withdraw(batch []placement.Order, left []chunk.ID) []placement.Order {
	families := placement.FamiliesOf(r.replicas.plan)
	stand := slices.DeleteFunc(batch, func(o placement.Order) bool {
		return families.Withdraw(r.nanos(), o.ID) || slices.Contains(left, o.Chunk) && families.TakeBack(r.nanos(), o.ID)
	})
	if len(stand) < len(batch) {
		r.refillSoon()
	}
	return stand
}

// learn tells placement of the families on a chunkserver.
func (r *Replicator) learn(source chunk.Server, found [][]wire.Relative) {
	families := placement.FamiliesOf(r.replicas.plan)
	for _, kin := range found {
		members := make([]placement.Member, len(kin))
		for i, k := range kin {
			members[i] = placement.Member(k)
		}
		families.Learn(r.nanos(), source, members)
	}
	r.refillSoon()
}

// askAboutExcess asks chunkservers what the copies share that they are to lose. Without an answer fullness decides.
func (r *Replicator) askAboutExcess() {
	families := placement.FamiliesOf(r.replicas.plan)
	for _, q := range families.Questions() {
		reply := new(wire.KinReply)
		r.orders.send(q.Server, kinLimit, &wire.FindKin{Epoch: r.host.Epoch(), Chunks: q.Chunks}, reply, func(err error) {
			if err == nil && int(reply.Left) < len(q.Chunks) {
				r.learn(q.Server, reply.Families)
				q.Chunks = q.Chunks[:len(q.Chunks)-int(reply.Left)]
			}
			r.sendAll(families.Answered(r.nanos(), q))
		})
	}
}

// basesOf returns the kin that the target of an order has. It leaves out those that were freed or written while the
// source was asked: the master no longer knows how far they count at that version.
func (r *Replicator) basesOf(o *placement.Order) (kin []wire.Copy) {
	for _, k := range o.Bases {
		if now, ok := r.host.State().Chunk(k.Chunk); ok && now.Version == k.Version {
			kin = append(kin, wire.Copy{Chunk: k.Chunk, Version: k.Version, Length: r.trimmer.counted(k.Chunk)})
		}
	}
	return kin
}

// familiesOf returns the wire.ReplicateMany.Families of a batch.
func (r *Replicator) familiesOf(batch []placement.Order) (families [][]wire.Copy) {
	index := map[uint64]int{}
	for i := range batch {
		o := &batch[i]
		if o.Family == 0 {
			continue
		}
		f, known := index[o.Family]
		if !known {
			f, index[o.Family], families = len(families), len(families), append(families, r.basesOf(o))
		}
		families[f] = append(families[f], wire.Copy{Chunk: o.Chunk, Version: o.Version})
	}
	return families
}

// checkSharing notes whether all chunkservers keep bytes shared. Another one would be sent far more than is estimated.
func (r *Replicator) checkSharing() {
	r.sharing = r.servers.count(func(s *server) bool { return s.connected() && !s.conn.Features().Has(wire.Families) }) == 0
	placement.FamiliesOf(r.replicas.plan).Inquire(r.sharing)
}
