package chunks

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// renumberer gives a chunk that other files have had a new number before it is written. A backup of the metadata may
// still give the old one to those files, and after a restore they would read what this one has written.
//
// So it does for a worn chunk, since the new number begins at the first version.
//
// The chunkservers clone it, as if it were still shared. If too few of them can, the lease is refused; only a chunk that
// is merely worn is then written in place.
//
// An overwrite must work on a full disk. There the clone takes the room for reclaiming, and the lease waits until the old
// copies are deleted: to overwrite bytes that they share would take space.
type renumberer struct {
	origins      *origins
	reservations *reservations

	running map[chunk.ID][]Change // with the requests that wait
	failed  map[chunk.ID]bool     // within renumberPause
}

// renumberPause is for how long a worn chunk that could not be cloned is leased as it is.
const renumberPause = time.Minute

// wornVersion is the version from which a chunk is worn. Each lease takes one, and the other half of the range is left
// for attempts that fail.
const wornVersion chunk.Version = 1 << 31

func newRenumberer(o *origins, r *reservations) *renumberer {
	return &renumberer{origins: o, reservations: r, running: map[chunk.ID][]Change{}, failed: map[chunk.ID]bool{}}
}

// await makes the request for a lease wait until a chunk without one has its new number, and reports whether it waits.
func (r *renumberer) await(w Change, at position, k state.ChunkSlot) bool {
	o := r.origins
	if waiters, busy := r.running[k.ID]; busy {
		r.running[k.ID] = append(waiters, w)
		return true
	}
	needed := k.Version >= wornVersion && !r.failed[k.ID] || state.WasShared(o.host.State(), k.ID)
	if !needed || !o.host.MastersHave(wire.Substitutes) {
		return false
	}
	r.running[k.ID] = []Change{w}
	servers, where := o.replicas.Valid(k.ID), &layout{whole: true}
	for _, server := range servers {
		where.targets = append(where.targets, placement.Target{Server: server})
	}
	r.reservations.reserve(where, func(set *reservation, err error) {
		if err != nil {
			r.end(k.ID, err)
			return
		}
		list := make([]cloneOrder, len(servers))
		for i, server := range servers {
			list[i] = cloneOrder{
				server: server, from: k.ID, version: k.Version, to: set.ids[0], origin: o.ofClone(at, k.ID),
			}
		}
		r.clone(list, false, func(errs []error, full bool) { r.enter(at, &k, set, servers, errs, full) })
	})
	return true
}

// clone sends the orders, and again with the room for reclaiming if a disk is full.
func (r *renumberer) clone(list []cloneOrder, full bool, done func(errs []error, full bool)) {
	r.origins.clone(list, cloneLimit, func(errs []error) {
		again := false
		for i, err := range errs {
			if !full && status.CodeOf(err) == status.NoSpace {
				list[i].replace, again = true, true
			}
		}
		if again {
			r.clone(list, true, done)
		} else {
			done(errs, full)
		}
	})
}

// enter gives the file the clones, if enough of the servers have made them.
func (r *renumberer) enter(at position, k *state.ChunkSlot, set *reservation, servers []chunk.Server, errs []error, full bool) {
	fail := func(err error) {
		r.reservations.drop(set)
		r.end(k.ID, err)
	}
	var good []chunk.Server
	for i, server := range servers {
		if errs[i] == nil {
			good = append(good, server)
		} else if status.CodeOf(errs[i]) == status.NoChunk {
			r.origins.replicas.plan.Lost(server, []chunk.ID{k.ID})
		}
	}
	if len(good) < r.origins.writeQuorum(at.ino) {
		fail(cmp.Or(cmp.Or(errs...), error(status.NoServers)))
		return
	}
	r.origins.replicas.plan.Healing().Cloned(k.ID, set.ids[0]) // before the entry frees it
	op := &state.Substitute{Ino: at.ino, Index: at.index, Chunk: k.ID, Version: k.Version, Copies: set.ids[0], Stripe: k.Coded}
	r.origins.host.Log(op, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			fail(err)
			return
		}
		r.reservations.entered(set)
		r.origins.replicas.plan.Settle(set.ids[0], good)
		if _, kept := r.origins.host.State().Chunk(k.ID); full && !kept { // placement deletes them, too, but later
			r.running[set.ids[0]] = nil
			m := &wire.Delete{Epoch: r.origins.host.Epoch(), Copies: []wire.Copy{{Chunk: k.ID, Version: k.Version}}}
			broadcast(r.origins.orders, good, raiseLimit, m, func(acks) { r.end(set.ids[0], nil) })
		}
		r.end(k.ID, nil)
	})
}

// end lets the requests for a chunk go on, or refuses them. A mount asks again after NoServers.
func (r *renumberer) end(id chunk.ID, err error) {
	o := r.origins
	var refusal error
	if _, exists := o.host.State().Chunk(id); err != nil && exists {
		o.log.Warn("a worn or once shared chunk gets no new number", "chunk", id, "err", err)
		switch {
		case !state.WasShared(o.host.State(), id):
			r.failed[id] = true
			o.host.After(renumberPause, func() { delete(r.failed, id) })
		case status.CodeOf(err) == status.NoSpace:
			refusal = err
		default:
			refusal = status.Errorf(status.NoServers, "chunk %v: too few chunkservers could clone it: %v", id, err)
		}
	}
	for _, w := range r.running[id] {
		o.host.Later(func() { resume(w)(refusal) })
	}
	delete(r.running, id)
}
