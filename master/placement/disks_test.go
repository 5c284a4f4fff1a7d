package placement

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// checkDisks compares the counts of all disks with the copies that were found, by server and number of the disk.
func checkDisks(t testing.TB, p *Placement, found map[[2]int]uint64) {
	t.Helper()
	for i, srv := range p.servers {
		counted := []uint64{srv.disks.unknown}
		for _, d := range srv.disks.numbered {
			counted = append(counted, d.copies)
		}
		for number, n := range counted {
			if has := found[[2]int{i, number}]; has != n {
				t.Fatalf("disk %d of server %d has %d copies, counted as %d", number, i, has, n)
			}
		}
	}
}

func TestCopyRefKeepsItsFields(t *testing.T) {
	for seat := range uint16(maxSeats) {
		c := newRef(maxSeats-1-seat, Ahead).on(uint8(seat))
		c.set(refGoing, true)
		c = c.move(seat).with(Damaged)
		if c.seat() != seat || c.disk() != uint8(seat) || c.state() != Damaged || !c.has(refGoing) || c.has(refLease) {
			t.Fatalf("seat %d: %+v", seat, c)
		}
	}
	var s slot
	if s.setBlock(0xfedcba98); s.block() != 0xfedcba98 {
		t.Errorf("block %#x", s.block())
	}
}

func twoDisks(a, b uint64) []DiskInfo {
	return []DiskInfo{{ID: a, Total: 1 << 39, Free: 1 << 38}, {ID: b, Total: 1 << 39, Free: 1 << 38}}
}

func (c *repairCase) wantDisk(t *testing.T, id chunk.ID, server chunk.Server, want uint64) {
	t.Helper()
	copies := c.Copies(id)
	i := slices.IndexFunc(copies, func(k CopyInfo) bool { return k.Server == server })
	if i < 0 || copies[i].Disk != want || copies[i].State != Valid {
		t.Fatalf("chunk %v has %+v, want a valid copy on disk %d of server %v", id, copies, want, server)
	}
	check(t, c.Placement)
}

func TestCopiesNameTheirDisks(t *testing.T) {
	c := newRepairCase(2, 2, 100)
	c.Disks().Set(1, twoDisks(11, 12))
	c.Disks().Set(2, twoDisks(21, 22))
	c.add(1, 2, 1)
	c.wantDisk(t, 1, 1, 0)
	if on, unknown := c.Disks().Copies(1, 11); on != 0 || unknown != 1 {
		t.Errorf("%d copies on the disk, %d on any", on, unknown)
	}
	c.Report(0, 1, []Copy{{Chunk: 1, Version: 1, Disk: 11}}, false)
	c.wantDisk(t, 1, 1, 11)

	c.Disks().Done(second, c.start()[0].ID, status.OK, 22)
	c.wantDisk(t, 1, 2, 22)
	c.Report(0, 1, []Copy{{Chunk: 1, Version: 1, Disk: 12}}, false) // it has moved
	c.Settle(1, []chunk.Server{1, 2})
	c.wantDisk(t, 1, 1, 12)
	if on, unknown := c.Disks().Copies(1, 12); on != 1 || unknown != 0 {
		t.Errorf("%d copies on the disk, %d on any", on, unknown)
	}

	_ = c.ServerUp(second, ServerInfo{ID: 1, Total: 1 << 40, Free: 1 << 39}) // as an earlier version
	c.Disks().Set(1, nil)
	c.Report(second, 1, []Copy{{Chunk: 1, Version: 1}}, true)
	c.wantDisk(t, 1, 1, 0)
}

func TestNumbersOfDisksAreUsedAgain(t *testing.T) {
	c := newRepairCase(1, 2, 100)
	c.add(1, 1)
	c.Report(0, 1, []Copy{{Chunk: 1, Version: 1, Disk: 7}}, false)
	for id := uint64(100); id < 1100; id++ {
		c.Disks().Set(1, twoDisks(id, id+1))
	}
	c.wantDisk(t, 1, 1, 7)
	if table := &c.servers[0].disks; len(table.numbered) > 4 || len(table.list) != 2 {
		t.Errorf("%d disks have numbers, %d serve", len(table.numbered), len(table.list))
	}
}

func TestWarmListNamesDisks(t *testing.T) {
	c := newRepairCase(1, 2, 100)
	c.add(2, 1)
	var l List
	for _, k := range [][2]uint64{{1, 11}, {2, 11}, {1, 12}} {
		l.Add(Copy{Chunk: chunk.ID(k[0]), Version: 1, Disk: k[1]})
	}
	l.HandOver(c.Placement, 0, 1)
	c.wantDisk(t, 1, 1, 12)
	c.wantDisk(t, 2, 1, 11)
}

func TestMovesBetweenDisksAreBatched(t *testing.T) {
	const chunks = shiftsPerDisk*batchChunks + 1
	c := newRepairCase(1, 2, 100)
	c.Disks().Set(1, twoDisks(11, 12))
	c.add(chunks, 1)
	var out []Order
	order := func(id chunk.ID) verdict {
		c.Report(0, 1, []Copy{{Chunk: id, Version: 1, Disk: 11}}, false)
		ref, _ := c.table.find(id)
		w := c.files.chunks[id]
		return c.shift(0, ref, c.table.at(ref).copies[0], []uint64{12}, &w, &out)
	}
	for id := chunk.ID(1); id <= chunks; id++ {
		if (order(id) == busy) != (id == chunks) {
			t.Fatalf("chunk %d of %d", id, chunks)
		}
	}
	if n := len(batchesOf(out)); n != shiftsPerDisk || out[0].Kind != Move || !slices.Equal(out[0].Disks, []uint64{12}) {
		t.Fatalf("%d batches, the first order is %+v", n, out[0])
	}
	c.Disks().Done(0, out[0].ID, status.Busy, 0)
	for _, o := range out[1:batchChunks] {
		c.Disks().Done(0, o.ID, status.OK, 12)
	}
	c.wantDisk(t, 1, 1, 11)
	c.wantDisk(t, 2, 1, 12)
	if out = nil; order(chunks) == busy || out[0].Batch != out[0].ID || c.retries[1].until == 0 {
		t.Errorf("after a batch has ended: %+v, retries %v", out, c.retries)
	}
}
