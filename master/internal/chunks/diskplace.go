package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// knowsDisks reports whether s, which may be nil, is connected, names the disk of each copy and obeys orders for disks.
func (s *server) knowsDisks() bool { return s.connected() && s.conn.Features().Has(wire.DiskPlacement) }

// drains reports whether a disk of s takes no new copies, or is about to hear that it must not.
func (s *server) drains(d *wire.Disk) bool { return d.Marked || slices.Contains(s.draining, d.ID) }

// SetDraining names all disks of a chunkserver that are to take no new copies. It holds for the term, also if the
// chunkserver comes later or restarts.
func (t *Disks) SetDraining(id chunk.Server, disks []uint64) {
	if slices.Equal(t.draining[id], disks) {
		return
	}
	if t.draining[id] = slices.Clone(disks); len(disks) == 0 {
		delete(t.draining, id)
	}
	if s := t.orders.servers.byID[id]; s.connected() {
		t.inform(s)
		t.orderDrains(s)
	}
}

// inform describes the disks of a chunkserver to placement.
func (t *Disks) inform(s *server) {
	s.draining, s.pinned = t.draining[s.id], nil
	if !s.knowsDisks() {
		t.plan.Disks().Set(s.id, nil)
		return
	}
	infos := make([]placement.DiskInfo, 0, len(s.beat.Disks))
	for i := range s.beat.Disks {
		if d := &s.beat.Disks[i]; !d.Failed {
			labels, _ := t.diskLabels(s.id, d)
			if labels != d.Labels {
				s.pinned = append(s.pinned, d.ID)
			}
			infos = append(infos, placement.DiskInfo{
				ID: d.ID, Total: d.Total, Free: usableSpace(d), Labels: labels, Draining: s.drains(d),
				Unreserved: d.Unreserved(),
			})
		}
	}
	t.plan.Disks().Set(s.id, infos)
}

// usableSpace is the free space of a disk as far as it counts for new copies.
func usableSpace(d *wire.Disk) uint64 {
	if d.Slow {
		return d.Free / slowShare
	}
	return d.Free
}

// checkDrains repeats the order for a chunkserver whose last heartbeat shows other disks draining or pinned than should
// be. So an order may get lost or be overtaken, and a chunkserver may come back with one that it has stored.
func (t *Disks) checkDrains(s *server) {
	if slices.ContainsFunc(s.beat.Disks, func(d wire.Disk) bool {
		return !d.Failed && (d.Draining != s.drains(&d) || d.Pinned != slices.Contains(s.pinned, d.ID))
	}) {
		t.orderDrains(s)
	}
}

func (t *Disks) orderDrains(s *server) {
	if !s.knowsDisks() {
		return
	}
	m := &wire.DrainDisks{Epoch: t.host.Epoch(), Disks: s.draining, Pinned: s.pinned}
	t.orders.send(s.id, t.cfg.OrderLimit, m, nil, func(err error) {
		if err != nil {
			t.log.Warn("order failed", "order", "drain", "server", s.id, "err", err)
		}
	})
}

// disksFor lists the disks on which the writer of a fresh chunk is to have its copies made, for all its chunkservers
// together. One at which any disk will do has none in the list, unless it is strict: then no other disks will do.
func (r *Replicas) disksFor(k *state.ChunkSlot, set []wire.Replica, write bool) (disks []uint64, strict bool) {
	if !write || !k.Fresh {
		return nil, false
	}
	for _, to := range set {
		disks = append(disks, r.plan.DisksFor(k.ID, to.Server)...)
	}
	return disks, r.plan.Disks().Binding(k.ID)
}
