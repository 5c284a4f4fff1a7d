package data

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// What must be true of the copies of a chunk while the master moves them. It is judged by what the stores have, and by
// the classes in the changelog, not by what the master's placement believes.

// demands has for each chunk the fewest copies that its class has asked for during some time. A master may decide by a
// class that the operator changes before the decision takes effect.
type demands map[chunk.ID]uint8

// note adds what classes have asked for at another time.
func (d demands) note(o demands) {
	for id, goal := range o {
		if n, ok := d[id]; !ok || goal < n {
			d[id] = goal
		}
	}
}

// era is a place in world.demanded, from 1 on; 0: now.
type era int

// demandedSince is the fewest copies that any master's tree has asked for of a chunk. While an order is on its way, the
// class may ask for fewer copies and then for more again.
func (w *world) demandedSince(from era, k *state.ChunkInfo) int {
	least := int(k.Goal)
	for i := from; i > 0 && int(i) <= len(w.demanded); i++ {
		least = min(least, w.demanded[i-1].of(k))
	}
	return least
}

// demanded returns what the classes of a master's tree ask for now. Nobody may change it.
func (r *masterRun) demanded() demands {
	n, same := 0, r.goals != nil
	r.m.State().Chunks(func(k state.ChunkInfo) bool {
		goal, ok := r.goals[k.ID]
		n, same = n+1, ok && goal == k.Goal
		return same
	})
	if !same || n != len(r.goals) {
		r.goals = make(demands, len(r.goals))
		r.m.State().Chunks(func(k state.ChunkInfo) bool {
			r.goals[k.ID] = k.Goal
			return true
		})
		r.w.demanded = append(r.w.demanded, r.goals)
		r.era = era(len(r.w.demanded))
	}
	return r.goals
}

func (d demands) of(k *state.ChunkInfo) int {
	if n, ok := d[k.ID]; ok {
		return int(min(n, k.Goal))
	}
	return int(k.Goal)
}

// noteDemands is called when e is given something to send. For what a master sends to a chunkserver it notes what the
// classes ask for in that master's tree, which may be behind the changelog.
func (e *end) noteDemands() {
	w := e.p.w
	if w.operator == nil || e.p.role != wire.RoleMaster || e.other.p.role != wire.RoleChunkd {
		return
	}
	if m := w.masters[e.p.host.n].run; m != nil && m.m.Ready() {
		now := m.demanded()
		e.era = cmp.Or(e.era, m.era)
		for _, h := range w.servers {
			if h.drain != nil {
				h.drain.note(now)
			}
		}
	}
}

// version is that of the chunkserver's copy of a chunk, also while its process is dead; 0: it has none.
func (h *serverHost) version(id chunk.ID) chunk.Version {
	switch {
	case h.removed:
		return 0
	case h.run == nil:
		return h.left[id]
	}
	info, _ := h.run.store.Stat(id)
	return info.Version
}

// remember notes what the store has, for the time without a process.
func (h *serverHost) remember(store *segment.Manual) {
	h.left = map[chunk.ID]chunk.Version{}
	store.Chunks(func(id chunk.ID, info segment.Info) bool {
		h.left[id] = info.Version
		return true
	})
}

// holders lists the chunkservers that have the current version of a chunk.
func (w *world) holders(k *state.ChunkInfo) (list []*serverHost) {
	for _, h := range w.servers {
		if h.version(k.ID) == k.Version {
			list = append(list, h)
		}
	}
	return list
}

// checkDelete is called before a chunkserver deletes chunks for an order that a master has sent.
func (w *world) checkDelete(h *serverHost, ids []chunk.ID, sent era) {
	if h.deleted += len(ids); w.plan.ruinous { // a copy of the current version may be damaged, or set back
		return
	}
	for _, id := range ids {
		k, ok := w.truth.st.Chunk(id)
		if !ok || k.Lease != 0 || h.version(id) != k.Version || w.coding != nil && w.coding.spoiled[id] {
			continue
		}
		w.stats.Trimmed++
		if holders, goal := w.holders(&k), w.demandedSince(sent, &k); len(holders)-1 < goal-w.coding.lost() {
			w.Failf("%s deletes chunk %v of file %d, version %d, whose class asks for %d copies; they are on %v",
				h, id, k.Ino, k.Version, goal, holders)
		}
	}
}

// checkRemovable makes sure that no chunk needs a chunkserver, of which the master has said so. It returns false if one
// does after its lease was raised since, as when other copies fail: then the drain begins again.
func (w *world) checkRemovable(h *serverHost) bool {
	removable := true
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if h.version(k.ID) != k.Version {
			return true
		}
		if holders := w.holders(&k); k.Lease != 0 || len(holders)-1 < h.drain.of(&k)-w.coding.lost() {
			if removable = false; w.truth.failed[k.ID] > w.truth.drained[h.id] && w.truth.drained[h.id] != 0 {
				return true
			}
			w.Failf("%s is said to be removable, but chunk %v of file %d, version %d, lease %d, whose class asks for "+
				"%d copies, is on %v", h, k.ID, k.Ino, k.Version, k.Lease, h.drain.of(&k), holders)
		}
		return true
	})
	return removable
}

// staying lists the chunkservers that are neither removed nor being drained.
func (w *world) staying() []*serverHost {
	return slices.DeleteFunc(slices.Clone(w.servers), func(h *serverHost) bool { return h.removed || h.drain != nil })
}

// meets reports whether some of the chunkservers can have the copies of a chunk as its class wants them, each on a
// machine of its own. It tries all ways; chosen have the first copies.
func meets(k *state.ChunkInfo, servers, chosen []*serverHost) bool {
	return len(chosen) == int(k.Goal) || slices.ContainsFunc(servers, func(h *serverHost) bool {
		near := func(o *serverHost) bool {
			return o.machine() == h.machine() || k.Rule.Apart() == class.ApartRack && o.rack == h.rack
		}
		return (k.Rule == nil || k.Rule.Allows(len(chosen), h.labels)) &&
			!slices.ContainsFunc(chosen, near) && meets(k, servers, append(slices.Clone(chosen), h))
	})
}

// canMeetAll reports whether the chunkservers that stay can meet the classes of all chunks.
func (w *world) canMeetAll() bool {
	can, staying := true, w.staying()
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if s, coded := state.StripesOf(w.truth.st).Of(k.ID); k.Coded {
			can = coded && canHold(k.Rule, s.Geometry, staying)
		}
		can = can && meets(&k, staying, nil)
		return can
	})
	return can
}

// misplaced describes a chunk at rest that does not lie as its class wants though it could, or that has another number
// of copies than it could; "": there is none.
func (w *world) misplaced() (text string) {
	staying := w.staying()
	if w.plan.orphans { // first: that takes longest to pass
		if text := w.leaked(staying); text != "" {
			return text
		}
	}
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		holders := w.holders(&k)
		if k.Lease == 0 && !k.Bare && !k.Part && !k.Reserved &&
			(len(holders) != min(int(k.Goal), len(staying)) || meets(&k, staying, nil) && !meets(&k, holders, nil)) {
			text = fmt.Sprintf("chunk %v of file %d, version %d, with %d copies by %q is on %v",
				k.ID, k.Ino, k.Version, k.Goal, k.Rule, holders)
		}
		return text == ""
	})
	if text == "" && w.coding != nil {
		return w.coding.unsettled()
	}
	return text
}

// awaitPlaced makes sure that in peace drains end and chunks come to meet their classes. An order that has failed may
// wait for a minute.
func (w *world) awaitPlaced() {
	w.After(10_000*seed.Ms, func() { w.operator.Go(w.operator.writeOffAside) })
	for end := w.Now + 90_000*seed.Ms; !w.operator.done || w.misplaced() != ""; w.Pass(100*seed.Ms, nil) {
		if w.Now <= end {
			if w.Tracing() && w.Now/seed.Ms%5000 < 100 {
				w.Notef("not at rest: %s", w.misplaced())
			}
			continue
		}
		text := w.misplaced()
		for _, h := range w.servers {
			text += fmt.Sprintf("; %s: machine %d, rack %s, labels %s, draining %v, removed %v",
				h, h.machine(), h.rack, h.labels, h.drain != nil, h.removed)
		}
		w.Failf("after 90 s of peace the drains have ended: %v; %s%s", w.operator.done, text, w.waiting())
	}
}
