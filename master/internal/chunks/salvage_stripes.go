package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A coded chunk can lose its overlay, its stripe, or both. An overlay is salvaged like any chunk, but that the older
// bytes of the stripe take the place of zeros. A stripe with fewer than K valid parts becomes copies. A chunkserver
// makes them of the overlay and of each block that it can read or compute, with zeros for the rest.

// whole reports whether all of a chunk is readable.
func (s *Salvage) whole(k *state.ChunkSlot) (bool, error) {
	if s.damaged(k.ID) {
		return false, nil
	}
	if !k.Bare {
		if readable, err := s.readable(k.ID); !readable || !k.Coded {
			return readable, err
		}
	}
	return s.stripeReadable(k.ID)
}

// damaged reports whether a chunk has copies of its present version, and each has bad blocks.
func (s *Salvage) damaged(id chunk.ID) bool {
	readable, _ := s.readable(id)
	return readable && len(s.replicas.Valid(id)) == 0 || s.replicas.plan.Healing().Incomplete(id)
}

// stripeReadable reports whether enough parts of a coded chunk are valid. Damaged ones do not count: whether they
// add up to the chunk shows only when they are read. A stripe without bytes needs none, yet it counts as lost, too.
func (s *Salvage) stripeReadable(id chunk.ID) (yes bool, unsure error) {
	t, _ := s.stripes().Of(id)
	n := 0
	for _, part := range t.List() {
		if len(s.replicas.Valid(part)) > 0 {
			n++
		} else if _, err := s.readable(part); err != nil {
			unsure = err
		}
	}
	if n >= int(t.K) {
		return true, nil
	}
	return false, unsure
}

// at returns the chunk that the file has at an index now; one that is coded changes its number with its form.
func (j *salvageJob) at(index uint32) (k state.ChunkSlot) {
	j.host.State().FileChunks(j.ino, index, 1, func(found state.ChunkSlot) bool {
		k = found
		return false
	})
	return k
}

// coded salvages the overlay of a coded chunk if that is lost, and else its stripe.
func (j *salvageJob) coded(was *state.ChunkSlot) {
	k := j.at(was.Index)
	if whole, _ := j.whole(&k); whole && k.ID != was.ID { // with an earlier place of the file that had it, too
		j.reply.Repaired++
		j.next()
		return
	}
	if !k.Coded || k.Lease != 0 {
		j.fail(changed(was))
		return
	}
	if readable, _ := j.readable(k.ID); k.Bare || readable {
		j.keepRest(&k)
		return
	}
	j.orders.digest(k.ID, j.replicas.holders(k.ID), func(answers digests) { j.choose(&k, answers) })
}

// repaired counts a chunk of which older bytes count now, unless its stripe has yet to be salvaged.
func (j *salvageJob) repaired(was *state.ChunkSlot) {
	if k := j.at(was.Index); k.Coded {
		if readable, _ := j.stripeReadable(k.ID); !readable {
			j.lost = slices.Insert(j.lost, 0, k)
			return
		}
	}
	j.reply.Repaired++
}

// dropOverlay gives up an overlay without copies.
func (j *salvageJob) dropOverlay(k *state.ChunkSlot) {
	op := &state.DropOverlay{Chunk: k.ID, Version: k.Version}
	j.submit(func(pipeline.Pending) (state.Op, error) {
		if readable, _ := j.readable(k.ID); readable {
			return nil, status.Errorf(status.Again, "chunk %d: a copy has come back", k.Index)
		}
		if err := j.stillLost(k); err != nil {
			return nil, err
		}
		return j.substitute(k, &state.Substitute{Stripe: true}, op)
	}, func() {
		j.log.Warn("what was written to a chunk since it was coded is given up, at a user's wish",
			"chunk", k.ID, "inode", j.ino, "index", k.Index)
		j.repaired(k)
	})
}

// keepRest makes copies of what is left of a chunk whose stripe is lost, or that is damaged.
func (j *salvageJob) keepRest(k *state.ChunkSlot) {
	info, _ := j.host.State().Chunk(k.ID)
	order, err := j.place(&info)
	if err != nil {
		j.fail(err)
		return
	}
	var lost uint32
	var read *wire.ChunkLoc
	job := j.converter.begin(info, stripe.Geometry{}, order, func(_ uint32, err error, _ chunk.Server) {
		if err != nil {
			if status.CodeOf(err) != status.Unsupported {
				err = status.Errorf(status.Again, "chunk %d: what is left of it was not copied: %v", k.Index, err)
			}
			j.fail(err)
			return
		}
		if lost > 0 {
			j.log.Warn("the lost blocks of a chunk read as zeros, at a user's wish",
				"chunk", k.ID, "inode", j.ino, "index", k.Index, "bytes", lost)
			j.reply.Erased++
			j.reply.ZeroedBytes += uint64(lost)
		} else {
			j.reply.Repaired++
		}
		j.next()
	})
	recode, entry := job.order, job.entry
	job.touch = func() []inode.Ino { return []inode.Ino{j.ino} }
	job.order = func(set *reservation) (*wire.Recode, error) {
		m, err := recode(set)
		if err == nil {
			m.Salvage, read = true, &m.From
		}
		return m, err
	}
	job.entry = func(set *reservation, reply *wire.RecodeReply) (state.Op, error) {
		if err := j.stillLost(k); err != nil {
			return nil, err
		}
		if lost = reply.Zeroed; lost > 0 && j.hasMore(k.ID, read) {
			return nil, status.Errorf(status.Again, "a copy or a part has come back")
		}
		op, err := entry(set, reply)
		switch {
		case err == nil && !k.Coded:
			op = nil // no other entry replaces copies
		case err != nil || lost == 0: // then no byte changes, and all files that share the chunk are better off
			return op, err
		}
		return j.substitute(k, &state.Substitute{Copies: set.ids[0]}, op)
	}
	j.converter.recoder.run(job)
}

// place chooses the chunkservers for keepRest. A user waits, so the limits of background work do not apply.
func (j *salvageJob) place(c *state.ChunkInfo) (*placement.Order, error) {
	if err := j.stillLost(&c.ChunkSlot); err != nil {
		return nil, err
	}
	if len(j.replicas.Valid(c.ID)) == 0 && j.damaged(c.ID) && j.replicas.plan.Healing().Pending(c.ID) {
		return nil, status.Errorf(status.Again, "chunk %d: the master still tries to read its bad blocks", c.Index)
	}
	if j.converter.running[c.ID] != nil {
		return nil, status.Errorf(status.Again, "chunk %d is being converted", c.Index)
	}
	set := j.replicas.plan.Draw(j.nanos(), placement.Request{Copies: int(c.Goal), Rule: c.Rule})
	if len(set) == 0 {
		return nil, status.Errorf(status.NoServers, "no chunkserver has room for what is left of a chunk")
	}
	order := &placement.Order{Server: set[0]}
	for _, server := range set {
		order.Targets = append(order.Targets, placement.Target{Server: server})
	}
	return order, nil
}

// hasMore reports whether a chunk or a part of its stripe has a copy that an order was not told of. Even a damaged one
// may have the blocks that the others lack.
func (s *Salvage) hasMore(id chunk.ID, told *wire.ChunkLoc) bool {
	beyond := func(id chunk.ID, replicas []wire.Replica) bool {
		return slices.ContainsFunc(s.replicas.plan.Usable(id), func(server chunk.Server) bool {
			return !slices.ContainsFunc(replicas, func(r wire.Replica) bool { return r.Server == server })
		})
	}
	t, _ := s.stripes().Of(id)
	for _, part := range t.List() {
		var replicas []wire.Replica
		if i := slices.IndexFunc(told.Stripe.Parts, func(p wire.Part) bool { return p.Chunk == part }); i >= 0 {
			replicas = told.Stripe.Parts[i].Replicas
		}
		if beyond(part, replicas) {
			return true
		}
	}
	return !told.Bare && beyond(id, told.Replicas)
}
