package replica

import (
	"cmp"
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Order is a request of a master.
type Order struct {
	// Message is where the caller decodes the request.
	Message wire.Message
	// Bulk marks an order that reads or writes a whole chunk. It must not hold up the others.
	Bulk bool

	epoch *uint64
	run   func(Host) (wire.Message, error)
}

// NewOrder returns an empty order of a kind.
func NewOrder(k wire.Kind) (Order, error) {
	switch k {
	case wire.KindLead:
		m := new(wire.Lead)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, h.Report() }}, nil
	case wire.KindDelete:
		m := new(wire.Delete)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, remove(h, m.Copies) }}, nil
	case wire.KindSetVersion:
		m := new(wire.SetVersion)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, setVersion(h, m) }}, nil
	case wire.KindClone:
		m := new(wire.Clone)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, clone(h, m) }}, nil
	case wire.KindTrim:
		m := new(wire.Trim)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, trim(h, m) }}, nil
	case wire.KindTrimMany:
		m := new(wire.TrimMany)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return trimMany(h, m), nil }}, nil
	case wire.KindFindKin:
		m := new(wire.FindKin)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return findKin(h, m), nil }}, nil
	case wire.KindReplicate:
		m := new(wire.Replicate)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return replicate(h, m) }}, nil
	case wire.KindReplicateMany:
		m := new(wire.ReplicateMany)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return replicateMany(h, m), nil }}, nil
	case wire.KindMoveCopies:
		m := new(wire.MoveCopies)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return moveCopies(h, m) }}, nil
	case wire.KindRecode:
		m := new(wire.Recode)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return recode(h, m) }}, nil
	case wire.KindMeasure:
		m := new(wire.Measure)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return measure(h, m.Chunks) }}, nil
	case wire.KindAskOrigins:
		m := new(wire.AskOrigins)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return Origins(h, m.Chunks), nil }}, nil
	case wire.KindDrainDisks:
		m := new(wire.DrainDisks)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { h.Drain(m); return nil, nil }}, nil
	case wire.KindDigest:
		m := new(wire.Digest)
		return Order{m, true, &m.Epoch, func(h Host) (wire.Message, error) { return digest(h, m) }}, nil
	case wire.KindReadNote:
		m := new(wire.ReadNote)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return readNote(h, m.Chunk) }}, nil
	case wire.KindPeekNote:
		m := new(wire.PeekNote)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return peekNote(h, m.Chunk) }}, nil
	case wire.KindFindWhole:
		m := new(wire.FindWhole)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return findWhole(h, m.Copies) }}, nil
	case wire.KindDiscardLogs:
		m := new(wire.DiscardLogs)
		return Order{m, false, &m.Epoch, func(h Host) (wire.Message, error) { return nil, discardLogs(h, m.Logs) }}, nil
	}
	return Order{}, status.Errorf(status.Unsupported, "order of kind %#x", uint16(k))
}

// Execute carries out a decoded order, unless its epoch is over. The reply may be nil.
func Execute(h Host, o Order) (wire.Message, error) {
	if err := Admit(h, *o.epoch); err != nil {
		return nil, err
	}
	return o.run(h)
}

// begin reserves a replica for an order until end, if check agrees.
func begin(h Replicas, id chunk.ID, check func() error) error {
	f := h.Lock(id)
	defer h.Unlock(id)
	return f.Begin(id, check)
}

func end(h Replicas, id chunk.ID) {
	h.Lock(id).End(id)
	h.Unlock(id)
}

func reopen(h Host, id chunk.ID) {
	h.Lock(id).Reopen(id)
	h.Unlock(id)
}

// pin keeps a replica from moving to another disk until unpin is called.
func pin(h Host, id chunk.ID) (unpin func()) {
	h.Lock(id).pin(id)
	h.Unlock(id)
	return func() {
		h.Lock(id).unpin(id)
		h.Unlock(id)
	}
}

// findAt is Host.Find for a replica of exactly one version.
func findAt(h Host, id chunk.ID, v chunk.Version) (Disk, error) {
	d, info, err := h.Find(id)
	if err != nil {
		return nil, err
	}
	return d, CheckVersion(id, info.Version, v, v)
}

// remove deletes the replicas whose version is at most the listed one, with their notes and origins. A replica that is absent or
// newer is no error.
func remove(h Host, copies []wire.Copy) error {
	var first error
	byDisk := make(map[Disk][]chunk.ID)
	begun := make([]chunk.ID, 0, len(copies))
	for _, k := range copies {
		err := begin(h, k.Chunk, func() error {
			d, info, err := h.Find(k.Chunk)
			if err != nil {
				return err
			}
			if info.Version > k.Version {
				return status.StaleVersion
			}
			byDisk[d] = append(append(byDisk[d], k.Chunk), Beside(k.Chunk)...)
			return nil
		})
		switch {
		case err == nil:
			begun = append(begun, k.Chunk)
		case NotFound(err): // a disk that is still being opened will report what it has
		case !errors.Is(err, status.StaleVersion):
			first = cmp.Or(first, err)
		}
	}
	err := h.EachDisk(byDisk, Disk.Delete)
	if err == nil && len(begun) > 0 {
		h.Changed(Deleted, begun...)
	}
	for _, id := range begun {
		if err == nil {
			reopen(h, id)
		}
		end(h, id)
	}
	return cmp.Or(first, err)
}

// setVersion raises the version of a replica. A replica that has the version already means a repeated order.
func setVersion(h Host, m *wire.SetVersion) error {
	if m.Min > m.Max || m.Version < m.Max && m.Version != 0 {
		return status.Errorf(status.BadMessage, "chunk %v: version %v..%v to %v", m.Chunk, m.Min, m.Max, m.Version)
	}
	d, info, err := beginRaise(h, m)
	if err != nil {
		return err
	}
	defer end(h, m.Chunk)
	if err := raiseNote(d, m); err != nil {
		return err
	}
	if info.Version == m.Version {
		return d.Sync([]chunk.ID{m.Chunk})
	}
	if err := d.SetVersion(m.Chunk, m.Version); err != nil {
		return err
	}
	reopen(h, m.Chunk)
	h.Changed(Raised, m.Chunk)
	return nil
}

// beginRaise reserves the replica of a SetVersion. If there is no replica, it refuses writes at the old version from
// now on: the master may give this chunkserver the chunk anew, and a late write must not create it first, at a version
// that nothing can raise any more.
func beginRaise(h Host, m *wire.SetVersion) (d Disk, info Info, err error) {
	f := h.Lock(m.Chunk)
	defer h.Unlock(m.Chunk)
	err = f.Begin(m.Chunk, func() (err error) {
		if d, info, err = h.Find(m.Chunk); err != nil || info.Version == m.Version {
			return err
		}
		return CheckVersion(m.Chunk, info.Version, m.Min, m.Max)
	})
	if status.CodeOf(err) == status.NoChunk && m.Version > m.Max {
		f.Close(m.Chunk, m.Min)
	}
	return d, info, err
}

// trim drops a replica's bytes from m.Off on. If anything was written since the order, the version is higher and the
// order fails.
func trim(h Host, m *wire.Trim) error {
	var d Disk
	err := begin(h, m.Chunk, func() (err error) {
		d, err = findAt(h, m.Chunk, m.Version)
		return err
	})
	if err != nil {
		return err
	}
	defer end(h, m.Chunk)
	if info, _ := d.Stat(m.Chunk); info.Length <= m.Off {
		return d.Sync([]chunk.ID{m.Chunk})
	}
	return d.Trim(m)
}

// digest describes what a replica has on disk, and closes its lease.
func digest(h Host, m *wire.Digest) (wire.Message, error) {
	id := m.Chunk
	defer pin(h, id)()
	if m.Map {
		return mapOf(h, id)
	}
	d, info, err := closeLease(h, id)
	if err != nil {
		return nil, err
	}
	reply := &wire.DigestReply{Version: info.Version, Length: info.Length, Writes: info.Writes, Doubted: info.Doubted}
	reply.Blocks, err = d.Checksums(id, info)
	if reply.Damaged = m.Tolerant && status.CodeOf(err) == status.Corrupt; reply.Damaged {
		return reply, nil
	}
	if err != nil {
		return nil, err
	}
	if coder, ok := h.(RecodeHost); ok {
		filled, err := coder.Map(id)
		if err != nil {
			return nil, err
		}
		reply.Runs, reply.Pages = SumOfRuns(filled), wire.PagesOf(filled)
	}
	return reply, nil
}

// mapOf returns a replica's extent map: the ranges in which it has data.
func mapOf(h Host, id chunk.ID) (wire.Message, error) {
	coder, ok := h.(RecodeHost)
	if !ok {
		return nil, status.Unsupported
	}
	filled, err := coder.Map(id)
	if err != nil {
		return nil, err
	}
	if len(filled) > chunk.Size/wire.PageSize {
		return nil, status.Errorf(status.TooBig, "chunk %v has more runs of data than pages", id)
	}
	return &wire.MapReply{Ranges: filled}, nil
}

// closeLease refuses further writes at the replica's version, and makes it durable together with the chunks in more.
func closeLease(h Host, id chunk.ID, more ...chunk.ID) (Disk, Info, error) {
	f := h.Lock(id)
	d, info, err := h.Find(id)
	if err == nil {
		f.Close(id, info.Version)
	}
	h.Unlock(id)
	if err != nil {
		return nil, info, err
	}
	if err := d.Sync(append(more, id)); err != nil {
		return nil, info, err
	}
	info, ok := d.Stat(id)
	if !ok {
		return nil, info, status.Errorf(status.NoChunk, "chunk %v", id)
	}
	return d, info, nil
}
