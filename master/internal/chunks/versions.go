package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// versions raises the version of a leased chunk on the copies with which its writer goes on, so that the others are
// stale. reconcile.Raise decides which they are.
type versions struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	disks    *Disks
	placer   *Placer

	raising map[chunk.ID]bool
	ending  map[chunk.ID]bool // the entry that ends the lease is not applied yet
	tried   map[chunk.ID]failedRaise
	// unused has the versions of leases of an earlier leader under which nothing can have been written.
	unused map[chunk.ID]chunk.Version
}

// failedRaise is the last raise of a chunk, if it has failed.
type failedRaise struct {
	version chunk.Version // some copies may have got it though the changelog has not. No other copy may get it
	durable bool          // see wire.LeaseFail.Durable
}

func newVersions(t *term, servers *Servers, orders *orders, replicas *Replicas, d *Disks, p *Placer) *versions {
	return &versions{
		term: t, servers: servers, orders: orders, replicas: replicas, disks: d, placer: p,
		raising: map[chunk.ID]bool{}, ending: map[chunk.ID]bool{}, tried: map[chunk.ID]failedRaise{},
		unused: map[chunk.ID]chunk.Version{},
	}
}

// busy returns an error while the version and the set of a lease are about to change, or the lease to end.
func (v *versions) busy(id chunk.ID) error {
	switch {
	case v.raising[id]:
		return status.Errorf(status.Again, "chunk %v: its copies are being raised", id)
	case v.ending[id]:
		return status.Errorf(status.Again, "chunk %v: its lease is ending", id)
	}
	return nil
}

// ahead reports whether copies of a chunk may have, or come to have, a version that the changelog has not.
func (v *versions) ahead(id chunk.ID) bool { return v.raising[id] || v.tried[id].version != 0 }

// forget is told that a chunk is gone, or that its version in the changelog is above all that were tried.
func (v *versions) forget(id chunk.ID) {
	delete(v.tried, id)
	delete(v.unused, id)
}

// isUnused reports whether nothing can have been written under the lease of a chunk.
func (v *versions) isUnused(c *state.ChunkInfo) bool {
	return c.Lease != 0 && v.unused[c.ID] == c.Version
}

// describes reports whether a writer's set, which may be nil, is that of the present lease of a chunk.
func describes(set *wire.WriteSet, c *state.ChunkInfo) bool {
	return set != nil && set.Chunk == c.ID && set.Version == c.Version
}

// membersAmong picks the chunkservers that are in the set of a chunk's lease, by the word of its writer.
func membersAmong(servers []chunk.Server, c *state.ChunkInfo, set *wire.WriteSet) []chunk.Server {
	if !describes(set, c) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(servers), func(s chunk.Server) bool { return !slices.Contains(set.Servers, s) })
}

// raise raises the copies of a leased chunk, except those that have failed its writer, and calls done.
func (v *versions) raise(m *wire.LeaseFail, done func(error)) {
	id := m.Chunk
	if err := v.busy(id); err != nil {
		done(err)
		return
	}
	info, ok := v.host.State().Chunk(id)
	if !ok {
		done(status.Errorf(status.NoLease, "chunk %v", id))
		return
	}
	v.raising[id] = true
	begin := func() {
		r := reconcile.NewRaise(&info, v.replicas.plan.LeaseSet(id), v.replicas.likely(id), m.Failed, v.host.Epoch())
		r.Blind, r.Next = v.servers.absentees().mayHold(&info) || v.disks.mayHold(&info), max(r.Next, v.tried[id].version+1)
		r.Refill, r.Durable = m.Refill, m.Durable
		resends := describes(m.Last, &info) && m.Last.Resends && len(v.replicas.plan.LeaseSet(id)) == 0
		// Right after a change of the leader its copies are most likely about to be reported.
		r.Unused = v.isUnused(&info) || info.Fresh && (m.Refill || resends) && v.host.Now().Sub(v.begun) >= v.cfg.ServerWait
		if members := membersAmong(r.Ask, &info, m.Last); resends && !info.Fresh && len(members) > 0 {
			r.Ask, r.Unused = members, true // a member that the writer has not reached has missed no acknowledged write
		}
		v.attempt(r, func(err error) {
			if err != nil {
				v.tried[id] = failedRaise{r.Next, m.Durable}
			} else {
				v.forget(id)
			}
			delete(v.raising, id)
			done(err)
		})
	}
	if len(v.replicas.plan.LeaseSet(id)) > 0 {
		begin()
	} else { // an earlier master has granted the lease
		v.orders.poll(begin)
	}
}

// attempt sends the orders of one attempt: first for copies that the writer has written to, then for those behind.
func (v *versions) attempt(r *reconcile.Raise, done func(error)) {
	v.orders.raise(r.Chunk, r.Ask, r.Leased, r.Next-1, r.Next, func(answers acks) {
		behind, final := r.Behind(answers)
		v.orders.raise(r.Chunk, behind, r.Low, r.Leased-1, r.Next, func(more acks) {
			v.conclude(r, append(final, more...), done)
		})
	})
}

// conclude judges the answers to an attempt, and logs the new version or makes another attempt.
func (v *versions) conclude(r *reconcile.Raise, answers acks, done func(error)) {
	info, ok := v.host.State().Chunk(r.Chunk)
	if !ok || !v.host.HasSession(info.Lease) {
		done(status.Errorf(status.NoLease, "chunk %v", r.Chunk))
		return
	}
	diskAway := v.disks.mayHold(&info)
	if diskAway && len(reconcile.Good(answers)) == 0 {
		answers = doubtNoChunk(v.disks, answers)
	}
	outcome, set, err := r.Judge(&info, v.servers.absentees().mayHold(&info) || diskAway || v.replicas.onlyAway(&info), answers)
	record := v.replicas.plan.LeaseFail
	switch {
	case err != nil:
		done(err)
		return
	case outcome == reconcile.Again:
		v.attempt(r, done)
		return
	case outcome == reconcile.Purge:
		v.orders.purge(r.Chunk, set, info.Min-1, func(acks) { v.attempt(r, done) })
		return
	case outcome == reconcile.Anew:
		record = v.replicas.plan.Created
		if others, err := v.placer.replace(&info, r.Failed); err == nil {
			set = others
		} else if len(set) == 0 {
			done(err)
			return
		}
	case r.Refills(&info):
		set = v.placer.refill(&info, set)
	}
	op := &state.LeaseFail{Ino: info.Ino, Index: info.Index, Chunk: r.Chunk, Version: r.Next}
	v.host.LogFor(info.Lease, op, func(res state.Result, err error) {
		if _, ok := v.host.State().Chunk(r.Chunk); !ok && err == nil {
			err = status.Errorf(status.NoLease, "chunk %v", r.Chunk)
		} else if err = pipeline.Err(&res, err); err == nil {
			record(r.Chunk, set)
		}
		done(err)
	})
}
