package chunks

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestDrainIsOrderedUntilObeyed(t *testing.T) {
	c := newCluster(t, 1)
	old, s := c.server(1), c.addServer()
	s.more = wire.DiskPlacement
	orders := func(want int) {
		t.Helper()
		if c.host.Run(); s.orders[wire.KindDrainDisks] != want || old.orders[wire.KindDrainDisks] != 0 {
			t.Fatalf("orders %v, want %d; the release has got %v", s.orders, want, old.orders)
		}
	}
	beat := func(draining bool) {
		d := s.reg.Disks[0]
		d.Draining = draining
		c.must(c.Registry.Beat(s.conn, &wire.Beat{Disks: []wire.Disk{d}}))
	}
	c.Disks.SetDraining(1, []uint64{1})
	c.Disks.SetDraining(2, []uint64{2})
	s.join()
	orders(1)
	beat(false)
	orders(2)
	beat(true)
	orders(2)
	if _, free := c.Servers.Space(); free != 0 {
		t.Errorf("disks that drain have %d bytes free", free)
	}
	s.die()
	s.join()
	orders(3)
	c.Disks.SetDraining(2, nil)
	orders(4)
	beat(false)
	orders(4)
}

func TestStandbyKeepsDisksOfCopies(t *testing.T) {
	c := newCluster(t, 2)
	_, loc := c.store()
	c.stepDown()
	for _, s := range c.servers {
		s.join()
	}
	moved := &wire.Report{Copies: []wire.Copy{{Chunk: loc.Chunk, Version: loc.Version, Disk: 77}}}
	c.Registry.Report(c.server(1).conn, moved, c.must)
	c.lead()
	if on, _ := c.Replicas.plan.Disks().Copies(1, 77); on != 1 {
		t.Errorf("the new leader knows %+v", c.Replicas.plan.Copies(loc.Chunk))
	}
}

func TestLeaseNamesTheDisksOfItsClass(t *testing.T) {
	c := newCluster(t, 0)
	for id := uint64(10); id <= 20; id += 10 {
		s := c.addServer()
		s.more, s.reg.Disks = wire.DiskPlacement, []wire.Disk{
			{ID: id, Path: "/hdd", Labels: "hdd", Total: 1 << 40, Free: 1 << 39},
			{ID: id + 1, Path: "/ssd", Labels: "ssd", Total: 1 << 40, Free: 1 << 39},
		}
		s.join()
	}
	c.defineRoot("2ssd", "2ssd", "2ssd", "2ssd")
	if _, loc := c.leaseNew(); !slices.Equal(slices.Sorted(slices.Values(loc.Disks)), []uint64{11, 21}) {
		t.Errorf("the lease names the disks %v", loc.Disks)
	}
}
