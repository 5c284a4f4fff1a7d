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
// The chunkservers clone it, as if it were still shared. If too few of them can, it is written in place: on a full
// disk, for example, an overwrite must still work.
type renumberer struct {
	origins      *origins
	reservations *reservations

	running map[chunk.ID][]func() // with the requests that wait
	failed  map[chunk.ID]bool     // within renumberPause
}

// renumberPause is for how long a chunk that could not be cloned is leased as it is.
const renumberPause = time.Minute

// wornVersion is the version from which a chunk is worn. Each lease takes one, and the other half of the range is left
// for attempts that fail.
const wornVersion chunk.Version = 1 << 31

func newRenumberer(o *origins, r *reservations) *renumberer {
	return &renumberer{origins: o, reservations: r, running: map[chunk.ID][]func(){}, failed: map[chunk.ID]bool{}}
}

// await makes the request for a lease wait until a chunk without one has its new number, and reports whether it waits.
func (r *renumberer) await(w Waiter, at position, k state.ChunkSlot) bool {
	o := r.origins
	if waiters, busy := r.running[k.ID]; busy {
		r.running[k.ID] = append(waiters, w.Retry)
		return true
	}
	needed := k.Version >= wornVersion || state.WasShared(o.host.State(), k.ID)
	if !needed || r.failed[k.ID] || !o.host.MastersHave(wire.Substitutes) || o.replicas.plan.Healing().Incomplete(k.ID) {
		return false
	}
	r.running[k.ID] = []func(){w.Retry}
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
			list[i] = cloneOrder{server: server, from: k.ID, version: k.Version, to: set.ids[0], origin: o.ofClone(at, k.ID)}
			list[i].replace = state.SnapsOf(o.host.State()).MayCountCut(k.ID)
		}
		o.clone(list, cloneLimit, func(errs []error) { r.enter(at, &k, set, servers, errs) })
	})
	return true
}

// enter gives the file the clones, if enough of the servers have made them.
func (r *renumberer) enter(at position, k *state.ChunkSlot, set *reservation, servers []chunk.Server, errs []error) {
	fail := func(err error) {
		r.reservations.drop(set)
		r.end(k.ID, err)
	}
	var good []chunk.Server
	for i, server := range servers {
		if errs[i] == nil {
			good = append(good, server)
		}
	}
	if len(good) < r.origins.writeQuorum(at.ino) {
		fail(cmp.Or(cmp.Or(errs...), error(status.NoServers)))
		return
	}
	op := &state.Substitute{Ino: at.ino, Index: at.index, Chunk: k.ID, Version: k.Version, Copies: set.ids[0], Stripe: k.Coded}
	r.origins.host.Log(op, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			fail(err)
			return
		}
		r.reservations.entered(set)
		r.origins.replicas.plan.Settle(set.ids[0], good)
		r.end(k.ID, nil)
	})
}

func (r *renumberer) end(id chunk.ID, err error) {
	if _, exists := r.origins.host.State().Chunk(id); err != nil && exists {
		r.origins.log.Warn("a worn or once shared chunk gets no new number, and is written in place", "chunk", id, "err", err)
		r.failed[id] = true
		r.origins.host.After(renumberPause, func() { delete(r.failed, id) })
	}
	for _, retry := range r.running[id] {
		r.origins.host.Later(retry)
	}
	delete(r.running, id)
}
