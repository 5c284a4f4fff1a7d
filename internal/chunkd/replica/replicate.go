package replica

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// replicate copies a chunk from other servers, unless the replica here is newer.
func replicate(h Host, m *wire.Replicate) (wire.Message, error) {
	id := m.Loc.Chunk
	d, err := beginCopy(h, m, func() (Disk, error) {
		return besideKin(h, m.Kin, m.Loc.Disks, func() (Disk, error) { return h.ChooseDisk(m.Loc.Disks) })
	})
	if err != nil {
		return nil, err
	}
	defer end(h, id)
	if err := d.Import(m); err != nil {
		return nil, err
	}
	copyOrigins(h, d, m.Loc.Replicas, id)
	reopen(h, id)
	h.Changed(Created, id)
	if m.NameDisk {
		info, _ := d.Stat(id)
		return &wire.DiskOfReply{Disk: d.ID(), Incomplete: info.Incomplete}, nil
	}
	return nil, nil
}

// beginCopy reserves a replica until end, and returns the disk to copy it to. That is the disk with an old replica,
// which is replaced in one step. If there is none, or it is read-only, choose picks the disk.
func beginCopy(h Host, m *wire.Replicate, choose func() (Disk, error)) (d Disk, err error) {
	id := m.Loc.Chunk
	err = begin(h, id, func() (err error) {
		var info Info
		if d, info, err = h.Find(id); err != nil {
			d, err = choose()
		} else if info.Version > m.Version {
			err = status.Errorf(status.StaleVersion,
				"chunk %v: version %v here, the copy would be %v", id, info.Version, m.Version)
		} else if old, ok := d.(ReadOnlyDisk); ok && old.ReadOnly() {
			d, err = choose()
			d = successor{d, old}
		}
		return err
	})
	return d, err
}

// successor is a Disk that deletes the replica on a read-only disk, old, after each successful import.
type successor struct {
	Disk
	old Disk
}

func (s successor) Import(m *wire.Replicate) error { return s.replace(m, s.Disk.Import(m)) }

func (s successor) ImportMany(list []*wire.Replicate) []error {
	errs := s.Disk.ImportMany(list)
	for i, m := range list {
		errs[i] = s.replace(m, errs[i])
	}
	return errs
}

// replace deletes the old replica, unless its import has ended with an error.
func (s successor) replace(m *wire.Replicate, err error) error {
	if err != nil {
		return err
	}
	return s.old.Delete(append(Beside(m.Loc.Chunk), m.Loc.Chunk))
}

// replicateMany is replicate for each chunk of a batch. The new replicas go to one disk, where they lie together, or to
// the disk of the chunks with which they share bytes.
func replicateMany(h Host, m *wire.ReplicateMany) *wire.ReplicateManyReply {
	var chosen Disk
	choose := func() (Disk, error) {
		if chosen == nil {
			d, err := h.ChooseDisk(m.Disks)
			if err != nil {
				return nil, err
			}
			chosen = d
		}
		return chosen, nil
	}
	reply := &wire.ReplicateManyReply{Codes: make([]status.Code, len(m.Copies)), Disks: make([]uint64, len(m.Copies))}
	all := newTurns(m)
	for _, turn := range all.list {
		orders := make([]*wire.Replicate, len(turn))
		for n, i := range turn {
			orders[n] = all.order(m, i)
		}
		codes, disks := replicateAll(h, m, orders, choose)
		for n, i := range turn {
			if reply.Codes[i], reply.Disks[i] = codes[n], disks[n]; codes[n] == status.OK {
				all.made(i, orders[n])
			}
		}
	}
	return reply
}

// replicateAll carries out some orders of a batch side by side, and returns the result and the disk of each.
func replicateAll(
	h Host, m *wire.ReplicateMany, orders []*wire.Replicate, choose func() (Disk, error),
) (codes []status.Code, disks []uint64) {
	type job struct {
		order *wire.Replicate
		code  *status.Code
	}
	codes, disks = make([]status.Code, len(orders)), make([]uint64, len(orders))
	jobs, byDisk := make(map[chunk.ID]job, len(orders)), map[Disk][]chunk.ID{}
	for i, one := range orders {
		id := one.Loc.Chunk
		d, err := beginCopy(h, one, func() (Disk, error) { return besideKin(h, one.Kin, m.Disks, choose) })
		if codes[i] = status.CodeOf(err); err == nil {
			jobs[id], byDisk[d], disks[i] = job{one, &codes[i]}, append(byDisk[d], id), d.ID()
		}
	}
	_ = h.EachDisk(byDisk, func(d Disk, ids []chunk.ID) error { // each chunk has its own result
		list, made := make([]*wire.Replicate, len(ids)), make([]chunk.ID, 0, len(ids))
		for i, id := range ids {
			list[i] = jobs[id].order
		}
		for i, err := range d.ImportMany(list) {
			if *jobs[ids[i]].code = status.CodeOf(err); err == nil {
				reopen(h, ids[i])
				made = append(made, ids[i])
			}
		}
		if len(made) > 0 {
			copyOrigins(h, d, m.From, made...)
			h.Changed(Created, made...)
		}
		for _, id := range ids {
			end(h, id)
		}
		return nil
	})
	return codes, disks
}
