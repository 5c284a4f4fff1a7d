package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Health says which servers are sick. Repair uses them, and the paths between them, only where nothing else will do.
type Health struct {
	Avoid  []chunk.Server    // get no copies, and are not copied from
	Ailing []chunk.Server    // have a slow disk: the same, but for copies that their other disks can take
	Apart  [][2]chunk.Server // one of each pair does not reach the other
}

// SetHealth replaces what is known of sick servers.
func (p *Placement) SetHealth(h Health) {
	p.health = health{avoid: set(h.Avoid), ailing: set(h.Ailing), apart: set(h.Apart)}
}

type health struct {
	avoid, ailing map[chunk.Server]bool
	apart         map[[2]chunk.Server]bool
}

func set[T comparable](list []T) map[T]bool {
	m := make(map[T]bool, len(list))
	for _, v := range list {
		m[v] = true
	}
	return m
}

// troubled reports whether there is a sick server or path.
func (h *health) troubled() bool { return len(h.avoid)+len(h.ailing)+len(h.apart) > 0 }

func (h *health) sick(s *server) bool { return h.avoid[s.info.ID] || h.ailing[s.info.ID] }

func (h *health) reach(a, b *server) bool {
	return !h.apart[[2]chunk.Server{a.info.ID, b.info.ID}] && !h.apart[[2]chunk.Server{b.info.ID, a.info.ID}]
}

// suits reports whether a server is well and reaches one of the sources of a copy.
func (p *Placement) suits(target *server, sources []int) bool {
	return !p.health.avoid[target.info.ID] && slices.ContainsFunc(sources, func(i int) bool { return p.health.reach(target, p.servers[i]) })
}

// prefer leaves out the sources that are not good, unless none is.
func prefer(sources []int, good func(int) bool) []int {
	if !slices.ContainsFunc(sources, good) {
		return sources
	}
	return slices.DeleteFunc(sources, func(i int) bool { return !good(i) })
}

// Hasten considers a chunk out of its turn, and returns the orders that may go out for it. copying: a server that is
// well is making a copy of it, or one is moving it off a disk that drains.
func (p *Placement) Hasten(now int64, id chunk.ID) (out []Order, copying bool) {
	ref, ok := p.table.find(id)
	if !ok || p.hold != 0 {
		return nil, false
	}
	p.flow.now, p.flow.reserve.waived = now, true
	p.consider(now, ref, &out)
	p.flow.endRound()
	o := p.flow.copying[id]
	if o == nil {
		const leavingDisk = slotBusy | flawDraining
		return out, p.table.at(ref).flags&leavingDisk == leavingDisk
	}
	target := p.servers[o.server]
	return out, !p.health.sick(target) && p.suits(target, []int{o.batch.source})
}
