package chunkd

import (
	"context"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// orderHost is the server as the replica.Host of one order.
type orderHost struct {
	*fence
	s     *Server
	agent *agent
	conn  *link.Conn
	ctx   context.Context // ends with conn
	disks *lookup         // when the order began
}

func (h *orderHost) Find(id chunk.ID) (replica.Disk, replica.Info, error) {
	d, info, err := h.s.shelf.find(id)
	return orderDisk{h, d}, replica.Info(info), err
}

func (h *orderHost) ChooseDisk() (replica.Disk, error) {
	d, err := h.s.shelf.draw()
	return orderDisk{h, d}, err
}

func (h *orderHost) EachDisk(chunks map[replica.Disk][]chunk.ID, do func(replica.Disk, []chunk.ID) error) error {
	return eachDisk(chunks, do)
}

func (h *orderHost) Changed(change replica.Change, ids ...chunk.ID) {
	if change != replica.Raised {
		h.s.repaired(ids)
	}
	h.s.changed(h.disks, change, ids...)
}

func (h *orderHost) Report() error { return h.agent.pass(h.ctx, h.conn) }

// orderDisk is a disk as a replica.Disk. It takes the disk out of service when the store has failed, and reports
// damage that a read finds.
type orderDisk struct {
	h *orderHost
	*disk
}

func (d orderDisk) Stat(id chunk.ID) (replica.Info, bool) {
	info, ok := d.store.Stat(id)
	return replica.Info(info), ok
}

func (d orderDisk) Sync(ids []chunk.ID) error { return d.check(d.store.Sync(ids)) }

func (d orderDisk) SetVersion(id chunk.ID, v chunk.Version) error {
	return d.check(d.store.SetVersion(id, v))
}

func (d orderDisk) Delete(ids []chunk.ID) error {
	if err := d.store.Delete(ids); err != nil {
		return d.check(err)
	}
	for _, id := range ids {
		if replica.IsNote(id) {
			d.notes.forget(id &^ replica.NoteBit)
		}
	}
	return nil
}

func (d orderDisk) Clone(m *wire.Clone) error {
	return d.check(d.store.Clone(m.From, m.Version, m.To, m.ToVersion))
}

func (d orderDisk) Read(id chunk.ID, v chunk.Version, p []byte) error { return d.readAt(id, v, 0, p) }

func (d orderDisk) readAt(id chunk.ID, v chunk.Version, off uint32, p []byte) error {
	_, err := d.store.Read(id, v, v, off, p, nil)
	if err != nil {
		d.h.s.readFailed(d.disk, id&^replica.NoteBit, err)
	}
	return err
}

func (d orderDisk) Checksums(id chunk.ID, info replica.Info) (sums []uint32, err error) {
	buf := engine.Alloc(copyBlock)
	defer engine.Free(buf)
	for off := uint32(0); off < info.Length && d.h.ctx.Err() == nil; off += copyBlock {
		b := buf[:min(copyBlock, info.Length-off)]
		if err := d.readAt(id, info.Version, off, b); err != nil {
			return nil, err
		}
		for block := range slices.Chunk(b, replica.DigestBlock) {
			sums = append(sums, chunk.Sum(block))
		}
	}
	return sums, d.h.ctx.Err()
}

func (d orderDisk) Import(m *wire.Replicate) error { return d.h.s.importChunk(d.h.ctx, d.disk, m) }

func (d orderDisk) ImportMany(list []*wire.Replicate) []error {
	return d.h.s.importMany(d.h.ctx, d.disk, list)
}
