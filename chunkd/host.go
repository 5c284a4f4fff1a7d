package chunkd

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// orderHost is the server as the replica.Host of one order.
type orderHost struct {
	*fence
	s       *Server
	agent   *agent
	conn    *link.Conn
	ctx     context.Context // ends with conn
	disks   *lookup         // when the order began
	arrived time.Time

	mu      sync.Mutex
	entered []*disk // that were chosen for new chunks; see admission
}

func (h *orderHost) Find(id chunk.ID) (replica.Disk, replica.Info, error) {
	d, info, err := h.s.shelf.find(id)
	return orderDisk{h, d}, replica.Info(info), err
}

func (h *orderHost) ChooseDisk(among []uint64) (replica.Disk, error) {
	d, err := h.s.shelf.admit(choice{among: among, strict: len(among) > 0}, nil)
	if err == nil {
		h.mu.Lock()
		h.entered = append(h.entered, d)
		h.mu.Unlock()
	}
	return orderDisk{h, d}, err
}

// end is called when the order has been carried out.
func (h *orderHost) end() {
	for _, d := range h.entered {
		d.admission.leave()
	}
}

func (h *orderHost) Drain(m *wire.DrainDisks) { h.s.shelf.setOrders(m.Disks, m.Pinned) }

func (h *orderHost) EachDisk(chunks map[replica.Disk][]chunk.ID, do func(replica.Disk, []chunk.ID) error) error {
	return eachDisk(chunks, do)
}

func (h *orderHost) Changed(change replica.Change, ids ...chunk.ID) {
	if change != replica.Raised {
		h.s.repaired(ids)
	}
	h.s.changed(h.disks, change, ids...)
}

// Report serves wire.Lead, which only a leader sends.
func (h *orderHost) Report() error {
	if h.s.leader.Swap(h.conn) != h.conn { // it has the list from its time as a standby
		if err := h.s.showDoubts(h.ctx, h.conn); err != nil {
			return err
		}
	}
	return h.agent.pass(h.ctx, h.conn)
}

// orderDisk is a disk as a replica.Disk. It takes the disk out of service when the store has failed, and reports
// damage that a read finds.
type orderDisk struct {
	h *orderHost
	*disk
}

func (d orderDisk) ID() uint64 { return d.id }

func (d orderDisk) Stat(id chunk.ID) (replica.Info, bool) {
	info, ok := d.store.Stat(id)
	return replica.Info(info), ok
}

func (d orderDisk) Sync(ids []chunk.ID) error { return d.check(d.store.Sync(ids)) }

func (d orderDisk) SetVersion(id chunk.ID, v chunk.Version) error {
	return d.check(d.store.SetVersion(id, v))
}

func (d orderDisk) Delete(ids []chunk.ID) error {
	d.forget(ids)
	return d.check(d.store.Delete(ids))
}

func (d orderDisk) Clone(m *wire.Clone) error {
	if m.Replace && d.h.s.damageOf(m.From) == lostWrites { // bad blocks show again in the clone, but not that
		return status.Errorf(status.Corrupt, "chunk %v may lack writes", m.From)
	}
	if m.Replace {
		return d.check(segment.Repair{Store: d.store}.CloneOver(m.From, m.Version, m.To, m.ToVersion))
	}
	return d.check(d.store.Clone(m.From, m.Version, m.To, m.ToVersion))
}

func (d orderDisk) Trim(m *wire.Trim) error {
	_, err := d.store.Write(segment.Write{Chunk: m.Chunk, Version: m.Version, What: wire.WriteTrim, Off: m.Off})
	if err != nil {
		return d.check(err)
	}
	return d.Sync([]chunk.ID{m.Chunk})
}

func (d orderDisk) Read(id chunk.ID, v chunk.Version, p []byte) error { return d.readAt(id, v, 0, p) }

func (d orderDisk) readAt(id chunk.ID, v chunk.Version, off uint32, p []byte) error {
	err := d.store.ReadMedium(id, v, off, p)
	if err != nil && !replica.IsOrigin(id) {
		d.h.s.readFailed(d.disk, replica.ReplicaOf(id), err)
	}
	return err
}

func (d orderDisk) Checksums(id chunk.ID, info replica.Info) ([]uint32, error) {
	read := func(off uint32, p []byte) error { return d.readAt(id, info.Version, off, p) }
	sums, err := checksums(d.h.ctx, info.Length, read)
	if err == nil && info.Incomplete && !d.readOnly {
		err = d.check(segment.Repair{Store: d.store}.Completed(id, info.Version))
	}
	return sums, err
}

// checksums returns that of each replica.DigestBlock of a chunk.
func checksums(ctx context.Context, length uint32, read func(off uint32, p []byte) error) (sums []uint32, err error) {
	buf := engine.Alloc(copyBlock)
	defer engine.Free(buf)
	for off := uint32(0); off < length && ctx.Err() == nil; off += copyBlock {
		b := buf[:min(copyBlock, length-off)]
		if err := read(off, b); err != nil {
			return nil, err
		}
		for block := range slices.Chunk(b, replica.DigestBlock) {
			sums = append(sums, chunk.Sum(block))
		}
	}
	return sums, ctx.Err()
}

func (d orderDisk) Import(m *wire.Replicate) error { return d.h.s.importChunk(d.h.ctx, d.disk, m) }

func (d orderDisk) ImportMany(list []*wire.Replicate) []error {
	return d.h.s.importMany(d.h.ctx, d.disk, list)
}
