package chunks

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (s *fakeServer) move(m *wire.MoveCopies, reply *wire.ReplicateManyReply) {
	for _, k := range m.Copies {
		err := s.with(k.Chunk, func(k *fakeCopy) error {
			k.disk = m.Disks[0]
			return nil
		})
		reply.Codes, reply.Disks = append(reply.Codes, status.CodeOf(err)), append(reply.Disks, m.Disks[0])
	}
}

// twoDisks makes a cluster of two chunkservers. The second has the disks 2 and 9, and a copy of each chunk on disk 2.
func twoDisks(t *testing.T, chunks int) (*cluster, *fakeServer) {
	c := newCluster(t, 1)
	s := c.addServer()
	s.more = wire.DiskPlacement
	s.reg.Disks = append(s.reg.Disks, wire.Disk{ID: 9, Path: "/other", Total: 1 << 40, Free: 1 << 39})
	s.join()
	for range chunks {
		_, loc := c.store()
		s.copies[loc.Chunk].disk = 2
	}
	c.must(s.report())
	c.pass(aWhile)
	return c, s
}

func (s *fakeServer) drainOf(disk uint64) wire.DrainArgs {
	return wire.DrainArgs{Server: s.reg.Addr, Disk: DiskID(disk)}
}

// TestDrainDisk: it ends only when the chunkserver keeps new chunks off the disk, and has no copy there that the master
// takes to be anywhere. Afterwards no leader misses the disk.
func TestDrainDisk(t *testing.T) {
	c, s := twoDisks(t, 10)
	disk := &s.reg.Disks[0]
	_, err := c.setDrain(s.drainOf(2))
	c.must(err)
	if total, free := c.Servers.Space(); total != 3*disk.Total-disk.Free || free != 2*disk.Free {
		t.Errorf("%d of %d bytes are free", free, total)
	}
	c.pass(aWhile)
	c.wantDrain(wire.DrainRunning, "makes sure")

	_, loc := c.store()
	disk.Draining, disk.Chunks = true, 1
	s.sendBeat()
	c.pass(aWhile)
	c.wantDrain(wire.DrainRunning, "makes sure")

	s.copies[loc.Chunk].disk, disk.Chunks = 2, 0
	c.failOver()
	c.pass(aWhile)
	c.wantDrain(wire.DrainRemovable, "")
	for id, k := range s.copies {
		if k.disk != 9 || len(s.copies) != 11 {
			t.Errorf("chunk %v of %d is on disk %d", id, len(s.copies), k.disk)
		}
	}

	s.reg.Disks = s.reg.Disks[1:]
	s.sendBeat()
	for range 2 {
		if c.wantDrain(wire.DrainRemoved, ""); c.Disks.Away() > 0 || c.Disks.unsettled() > 0 {
			t.Errorf("%d disks are away", c.Disks.Away())
		}
		c.failOver()
	}
	_, err = await(c, func(done func(*wire.ForgetDiskReply, error)) {
		c.Decommission.ForgetDisk(&wire.ForgetDiskArgs{Server: s.reg.Addr, Disk: DiskID(2)}, done)
	})
	if err != nil || len(c.Drains.List()) > 0 {
		t.Errorf("forget: %v, %+v", err, c.Drains.List())
	}
}

func TestDrainOfDiskRefused(t *testing.T) {
	c, s := twoDisks(t, 1)
	refused := func(args wire.DrainArgs, want string) {
		t.Helper()
		if _, err := c.setDrain(args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q in it", args, err, want)
		}
	}
	refused(c.server(1).drainOf(1), "earlier version")
	refused(s.drainOf(3), "0000000000000003")
	s.reg.Disks[0].Used, s.reg.Disks[1].Free = 2<<30, 1<<36+1<<30
	s.sendBeat()
	refused(s.drainOf(2), "2.0 GiB have to move, and to this chunkserver's other disks")
	s.reg.Disks[1].Failed = true
	s.sendBeat()
	refused(s.drainOf(9), "does not serve")
	refused(s.drainOf(2), "class 2 could not be met")
}

// TestDrainByMark: a * in the settings begins a drain as soon as all masters can follow, and only its removal ends it.
func TestDrainByMark(t *testing.T) {
	c, s := twoDisks(t, 3)
	disk := &s.reg.Disks[0]
	disk.Marked, disk.Draining, c.host.Lacks = true, true, wire.Drains
	s.sendBeat()
	if c.pass(aWhile); len(c.Drains.List()) > 0 {
		t.Fatal("logged beside a master of an earlier version")
	}
	c.host.Lacks = 0
	if c.pass(aWhile); !c.wantDrain(wire.DrainRemovable, "").Marked {
		t.Error("its origin is not shown")
	}
	args := s.drainOf(2)
	args.Cancel = true
	if _, err := c.setDrain(args); err == nil || !strings.Contains(err.Error(), "chunkd.dirs") {
		t.Errorf("undrain: %v", err)
	}
	disk.Marked = false
	s.sendBeat()
	if c.pass(aWhile); len(c.Drains.List()) > 0 {
		t.Errorf("%+v", c.Drains.List())
	}
}

func TestDiskScan(t *testing.T) {
	c, s := twoDisks(t, 4)
	_, unreported := c.store()
	_, elsewhere := c.store()
	s.copies[elsewhere.Chunk].disk = 9
	c.must(s.report())
	c.pass(aWhile)
	c.must(c.Registry.Trouble(c.server(1).conn, &wire.Trouble{Lost: []chunk.ID{unreported.Chunk}}))
	list := func(only bool) (all []wire.DiskChunk) {
		scan, err := c.Drains.DiskScan(&wire.DiskFilesArgs{Server: s.reg.Addr, Disk: DiskID(2), Only: only})
		c.must(err)
		one := func(_ chunk.ID, k wire.DiskChunk) bool {
			all = append(all, k)
			return false
		}
		for at := scan(0, one); at != 0; {
			at = scan(at, one)
		}
		return all
	}
	all, only := list(false), list(true)
	if len(all) != 5 || len(only) != 1 || only[0].ID != unreported.Chunk.String() || !only[0].Maybe ||
		slices.ContainsFunc(all, func(k wire.DiskChunk) bool { return k.ID == elsewhere.Chunk.String() }) {
		t.Errorf("%+v\n%+v", all, only)
	}
	s.die()
	_, err := c.Drains.DiskScan(&wire.DiskFilesArgs{Server: s.reg.Addr, Disk: DiskID(2)})
	wantCode(t, "the files of a disk that is away", err, status.Busy)
}
