package chunks

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A chunkserver that was away while a chunk was coded comes back with a whole copy under the old number. If the stripe
// is lost by then, the Adopter finds that copy by the origin of the parts that are left.

// wantsOldCopies reports whether there are such copies, and stripes that are lost for good. Adopting frees the parts,
// so it waits for chunkservers and disks that may bring more of them.
func (a *Adopter) wantsOldCopies() bool {
	plan := a.replicas.plan
	return plan.Stripes().Stats().Lost > 0 && plan.Stats().Orphans > 0 && !a.awaitsParts() && a.host.MastersHave(wire.Origins)
}

func (a *Adopter) awaitsParts() bool { return a.servers.Missing() || a.recovery.disks.Away() > 0 }

// keepOldCopies keeps all orphans while a stripe is lost: nothing but its origin tells which of them it may need.
func (a *Adopter) keepOldCopies() {
	plan := a.replicas.plan
	plan.Unknown().KeepOrphans(plan.Stripes().Stats().Lost > 0)
}

// restorable reports whether a chunk is lost for good and has no other bytes than the first of those that were coded,
// and how many they are.
func (a *Adopter) restorable(c *state.ChunkInfo) (valid uint32, ok bool) {
	t, coded := a.stripes().Of(c.ID)
	return t.Valid, coded && c.Bare && t.Hidden == nil && a.lost(c) && !a.awaitsParts()
}

// askForOldCopies reads the origins of the next lost stripes.
func (a *Adopter) askForOldCopies() {
	s, asked := a.search, 0
	var failed error
	group := a.round(&failed, func() {})
	expect := func() func(error) {
		answered := group.Add()
		return func(err error) {
			failed = cmp.Or(failed, err)
			answered()
		}
	}
	sent := group.Add()
	s.lostAt = a.replicas.plan.Stripes().LostFrom(s.lostAt, searchStep, func(part chunk.ID) bool {
		t, _ := a.stripes().Of(part)
		c, _ := a.host.State().Chunk(t.Chunk)
		if valid, ok := a.restorable(&c); ok {
			answered := expect()
			a.recoder.origins.read(&wire.ChunkLoc{Stripe: a.replicas.describeStripe(nil, &t)}, func(stored string, err error) {
				if k := a.oldCopy(c.ID, valid, stored); k != nil {
					a.trim(k, answered)
				} else {
					answered(err)
				}
			})
			asked++
		}
		return asked < perServer*a.servers.Len()
	})
	s.lostEnd = s.lostAt == 0
	sent()
}

// oldCopy returns the latest whole copy that a stored origin names, if it has so many valid bytes and a chunkserver has
// it; else nil.
func (a *Adopter) oldCopy(coded chunk.ID, valid uint32, stored string) *successor {
	origin, err := wire.DecodeOrigin(stored)
	if err != nil || origin.Valid < valid {
		return nil
	}
	origin.Valid, origin.K, origin.Length, origin.Parts = valid, 0, 0, nil
	for _, r := range origin.Replaces {
		servers := a.replicas.holders(r.Chunk)
		if _, inUse := a.host.State().Chunk(r.Chunk); r.Whole && !inUse && len(servers) > 0 {
			return &successor{Origin: origin, id: r.Chunk, version: r.Version, servers: servers, coded: coded}
		}
	}
	return nil
}

// trim cuts off what an old copy has behind the end of its stripe, which a file that has grown would show. The copy is
// adopted from the chunkservers that have done it.
func (a *Adopter) trim(k *successor, done func(error)) {
	m := &wire.Trim{Epoch: a.host.Epoch(), Chunk: k.id, Version: k.version, Off: k.Valid}
	broadcast(a.orders, k.servers, cloneLimit, m, func(answers acks) {
		if k.servers = reconcile.Good(answers); len(k.servers) > 0 {
			a.search.ready = append(a.search.ready, k)
		}
		if err := answers[0].Err; status.CodeOf(err) != status.StaleVersion { // else it has missed writes
			done(err)
			return
		}
		done(nil)
	})
}
