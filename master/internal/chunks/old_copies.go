package chunks

import (
	"cmp"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A chunkserver that was away while a chunk was coded comes back with a whole copy under the old number. If the stripe
// is lost by then, the Adopter finds that copy by the origin of the parts that are left.

// wantsOldCopies reports whether there are such copies, and stripes that are lost for good. Adopting frees the parts,
// so it waits for chunkservers and disks that may bring more of them.
func (a *Adopter) wantsOldCopies() bool { return a.mayNeedOrphans() && !a.awaitsParts() }

func (a *Adopter) mayNeedOrphans() bool {
	plan := a.replicas.plan
	return plan.Stripes().Stats().Lost > 0 && plan.Stats().Orphans > 0 && a.host.MastersHave(wire.Origins)
}

func (a *Adopter) awaitsParts() bool { return a.servers.Missing() || a.recovery.disks.Away() > 0 }

// keepOldCopies keeps them from being deleted before they were looked at.
func (a *Adopter) keepOldCopies() {
	a.replicas.plan.Unknown().KeepOrphans(a.mayNeedOrphans() && (a.awaitsParts() || a.Searching()))
}

// restorable reports whether a chunk is lost for good, and has had no other bytes than those of which it was coded.
func (a *Adopter) restorable(c *state.ChunkInfo) bool {
	return c.Coded && a.recoder.origins.unwritten(c) && a.lost(c) && !a.awaitsParts()
}

// askForOldCopies reads the origins of the next lost stripes.
func (a *Adopter) askForOldCopies() {
	s, asked := a.search, 0
	var failed error
	group := a.round(&failed, func() {})
	sent := group.Add()
	s.lostAt = a.replicas.plan.Stripes().LostFrom(s.lostAt, searchStep, func(part chunk.ID) bool {
		t, _ := a.stripes().Of(part)
		if c, ok := a.host.State().Chunk(t.Chunk); ok && a.restorable(&c) {
			answered := group.Add()
			a.recoder.origins.read(&wire.ChunkLoc{Stripe: a.replicas.describeStripe(nil, &t)}, func(stored string, err error) {
				failed = cmp.Or(failed, err)
				a.considerOldCopy(c.ID, stored)
				answered()
			})
			asked++
		}
		return asked < perServer*a.servers.Len()
	})
	s.lostEnd = s.lostAt == 0
	sent()
}

// considerOldCopy keeps the latest copy that the origin of a coded chunk names, if a chunkserver has one.
func (a *Adopter) considerOldCopy(coded chunk.ID, stored string) {
	origin, err := wire.DecodeOrigin(stored)
	if err != nil {
		return
	}
	origin.K, origin.Length, origin.Parts = 0, 0, nil
	for _, r := range origin.Replaces {
		servers := a.replicas.holders(r.Chunk)
		if _, inUse := a.host.State().Chunk(r.Chunk); r.Whole && !inUse && len(servers) > 0 {
			k := &successor{Origin: origin, id: r.Chunk, version: r.Version, servers: servers, coded: coded}
			a.search.ready = append(a.search.ready, k)
			return
		}
	}
}
