package chunks

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

type placeFunc func(*wire.PlaceArgs, string, func(*wire.PlaceReply, error))

func (c *cluster) place(set placeFunc, args wire.PlaceArgs) (*wire.PlaceReply, error) {
	c.t.Helper()
	return await(c, func(done func(*wire.PlaceReply, error)) { set(&args, "", done) })
}

func (c *cluster) loadMap(text string) (*wire.PlaceReply, error) {
	c.t.Helper()
	rules, err := topology.Parse("map", text)
	return await(c, func(done func(*wire.PlaceReply, error)) { c.Topology.parsed(rules, err, "", done) })
}

// relabel is a reload of the chunkserver.
func (s *fakeServer) relabel(rack, labels string) {
	s.c.t.Helper()
	s.reg.Rack, s.reg.Labels = rack, labels
	s.c.must(s.c.Registry.Beat(s.conn, &wire.Beat{Disks: s.reg.Disks, Relabel: true, Rack: rack, Labels: labels}))
	s.c.pass(tick)
}

// wantEach checks what show makes of each chunkserver.
func (c *cluster) wantEach(show func(wire.ServerStatus) string, want ...string) {
	c.t.Helper()
	var got []string
	for _, s := range c.Census.Servers() {
		got = append(got, strings.TrimSpace(show(s)))
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%q, want %q", got, want)
	}
}

func rackOf(s wire.ServerStatus) string   { return s.Rack + " " + s.RackFrom }
func labelsOf(s wire.ServerStatus) string { return s.Labels + " " + s.LabelsFrom }
func nameOf(s wire.ServerStatus) string   { return s.Name }

// TestRackOfHost: a command overrides settings, which override the map, and each concerns the whole host.
func TestRackOfHost(t *testing.T) {
	c := withHosts(t, "192.0.2.1:1", "", "192.0.2.1:2", "", "192.0.2.2:1", "", "store.example:1", "")
	c.wantEach(rackOf, "", "", "", "")
	r, err := c.loadMap("192.0.2.1 R1\n192.0.2.100 r9")
	want := []wire.RackChange{{Host: "192.0.2.1", New: "r1"}, {Host: "store.example", New: "r9"}}
	if c.must(err); !slices.Equal(r.Hosts, want) {
		t.Errorf("changes %v", r.Hosts)
	}
	c.wantEach(rackOf, "r1 map", "r1 map", "", "r9 map")
	c.server(2).relabel("R3", "")
	c.wantEach(rackOf, "r3 setting", "r3 setting", "", "r9 map")
	c.server(1).relabel("r2", "")
	c.wantEach(rackOf, "r2 setting", "r2 setting", "", "r9 map")
	_, err = c.place(c.Topology.SetRack, wire.PlaceArgs{Server: "192.0.2.1:2", Value: "r4"})
	c.must(err)
	late := c.addServer()
	late.reg.Addr = "192.0.2.1:3"
	late.join()
	c.wantEach(rackOf, "r4 command", "r4 command", "", "r9 map", "r4 command")
	r, err = c.place(c.Topology.SetRack, wire.PlaceArgs{Server: "192.0.2.1:3", Reset: true})
	if c.must(err); r.Value != "r2" || r.From != wire.FromSetting {
		t.Errorf("after a reset: %+v", r)
	}
	_, err = c.loadMap("")
	c.must(err)
	c.wantEach(rackOf, "r2 setting", "r2 setting", "", "", "r2 setting")
}

func TestLabelsOfServer(t *testing.T) {
	c := newCluster(t, 2)
	c.server(1).relabel("", "Fast; b, 7up")
	c.wantEach(labelsOf, "B,fast setting", "")
	if logged := c.host.State().Servers()[0].Labels; logged != c.server(1).reg.Labels {
		t.Errorf("the changelog has %q: a standby would refuse the chunkserver", logged)
	}
	for _, k := range []struct {
		args wire.PlaceArgs
		want string
	}{
		{wire.PlaceArgs{Value: "slow,a"}, "A,slow command"},
		{wire.PlaceArgs{}, "command"},
		{wire.PlaceArgs{Reset: true}, "B,fast setting"},
	} {
		k.args.Server = c.server(1).reg.Addr
		_, err := c.place(c.Topology.SetLabels, k.args)
		c.must(err)
		c.wantEach(labelsOf, k.want, "")
	}
	c.must(c.Registry.Beat(c.server(1).conn, &wire.Beat{Disks: c.server(1).reg.Disks})) // as a release sends it
	c.wantEach(labelsOf, "B,fast setting", "")
}

func TestTopologyRefusals(t *testing.T) {
	c := newCluster(t, 1)
	one := c.server(1).reg.Addr
	for _, args := range []wire.PlaceArgs{{Server: one, Value: "7 up"}, {Server: one, Value: "a", Reset: true}} {
		for _, set := range []placeFunc{c.Topology.SetRack, c.Topology.SetLabels} {
			_, err := c.place(set, args)
			wantCode(t, fmt.Sprint(args), err, status.Invalid)
		}
	}
	_, err := c.place(c.Topology.SetRack, wire.PlaceArgs{Server: "192.0.2.9:1", Value: "a"})
	wantCode(t, "an unknown chunkserver", err, status.NotKnown)
	_, err = c.loadMap("* a\nwrong")
	wantCode(t, "a wrong line", err, status.Invalid)

	c.host.Lacks = wire.Topology
	_, err = c.loadMap("* a")
	wantCode(t, "with an old master", err, status.Unsupported)
	c.server(1).relabel("r1", "")
	if c.wantEach(rackOf, "r1 setting"); state.TopologyOf(c.host.State()).Len() > 0 {
		t.Fatal("something is logged that an old master cannot read")
	}
	c.host.Lacks = 0
	if c.pass(tick); state.TopologyOf(c.host.State()).Len() != 1 {
		t.Error("the setting is not logged after the upgrade")
	}
}

// TestSitesAfterFailover: the next leader knows names, racks and labels, also of chunkservers that it has never seen.
func TestSitesAfterFailover(t *testing.T) {
	c := newCluster(t, 0)
	for _, reg := range []wire.Register{{Name: "Store1", Rack: "r1", Labels: "a"}, {Host: "box"}, {}} {
		s := c.addServer()
		s.reg.Name, s.reg.Host, s.reg.Rack, s.reg.Labels = reg.Name, reg.Host, reg.Rack, reg.Labels
		s.join()
	}
	_, err := c.loadMap("* r2")
	c.must(err)
	for _, set := range []placeFunc{c.Topology.SetRack, c.Topology.SetLabels} {
		_, err = c.place(set, wire.PlaceArgs{Server: c.server(3).reg.Addr, Value: "r3"})
		c.must(err)
	}
	c.pass(tick)
	c.stepDown()
	c.lead()
	c.wantEach(nameOf, "store1", "box", "")
	c.wantEach(rackOf, "r1 setting", "r2 map", "r3 command")
	c.wantEach(labelsOf, "A setting", "", "r3 command")
}

func TestNameOfHost(t *testing.T) {
	c := newCluster(t, 0)
	for _, reg := range []wire.Register{
		{Addr: "192.0.2.1:1", Name: "Store1"}, {Addr: "192.0.2.1:2"}, {Addr: "192.0.2.2:1", Name: "x", Host: "box"},
		{Addr: "192.0.2.3:1", Name: "debian"}, {Addr: "192.0.2.4:1", Name: "debian"}, {Addr: "192.0.2.5:1", Name: "box"},
		{Addr: "192.0.2.6:1", Name: "localhost.localdomain"},
	} {
		s := c.addServer()
		s.reg.Addr, s.reg.Name, s.reg.Host = reg.Addr, reg.Name, reg.Host
		s.join()
	}
	c.wantEach(nameOf, "store1", "store1", "box", "", "", "", "")
}

// TestMapFile: the file gives a cluster its first map, and never replaces one.
func TestMapFile(t *testing.T) {
	c := newCluster(t, 1)
	read := func(text string, wantDiffers bool, wantRack string) {
		t.Helper()
		c.Topology.fileRead(topology.Parse("f", text))
		c.host.Run()
		if differs, err := c.Topology.FileDiffers(); differs != wantDiffers || (err != nil) != (text == "wrong") {
			t.Fatalf("%q: differs %v, %v", text, differs, err)
		}
		c.wantEach(rackOf, wantRack)
	}
	read("# as it is packaged", false, "")
	read("wrong", false, "")
	read("* r1", false, "r1 map")
	c.stepDown()
	c.lead()
	read("* r2", true, "r1 map")
	_, err := c.loadMap("")
	c.must(err)
	read("* r2", true, "")

	gone := errors.New("no such file")
	if _, err := readMap(&Config{ReadText: func(string) (string, error) { return "", gone }}); err != gone {
		t.Errorf("without the file: %v", err)
	}
}

// TestNearestReplica: mounts hear how far each replica is, and those of releases find the nearest where they look first.
func TestNearestReplica(t *testing.T) {
	c := withHosts(t, "192.0.2.1:1", "", "192.0.2.2:1", "box")
	mountAt := func(ip string) Conn {
		return &fakeConn{local: netip.MustParseAddr("192.0.2.200"), remote: netip.MustParseAddr(ip)}
	}
	want := func(mount Conn, distances ...uint8) { // by chunkserver
		t.Helper()
		for range 4 {
			ino, _ := c.store()
			loc := c.Replicas.Locate(Mount{Conn: mount}, ino, 0, 1)[0]
			if len(loc.Replicas) != 2 || len(loc.Distances) != len(distances) {
				t.Fatalf("%+v, want the distances %v", loc, distances)
			}
			for i, d := range loc.Distances {
				first := loc.Chunk%2 == chunk.ID(i)
				if d != distances[loc.Replicas[i].Server-1] || first != (d == slices.Min(distances)) {
					t.Fatalf("%+v, want the distances %v", loc, distances)
				}
			}
		}
	}
	beside, elsewhere := mountAt("192.0.2.2"), mountAt("192.0.2.50")
	want(beside, 1, 0)
	want(elsewhere)
	_, err := c.loadMap("192.0.2.0/24 a|r1\n192.0.2.2 b|r2\n192.0.2.60 a|r3")
	c.must(err)
	want(beside, 3, 0)
	want(elsewhere, 1, 3)
	want(mountAt("192.0.2.60"), 2, 3)
	want(mountAt("198.51.100.1"))
}

// TestLabelsOfDisk: a command replaces the labels of the settings, and keeps the disk's kind unless it names one.
func TestLabelsOfDisk(t *testing.T) {
	c := newCluster(t, 1)
	s := c.addServer()
	s.more, s.reg.Disks[0].Labels = wire.DiskPlacement, "new,ssd"
	s.join()
	for _, k := range []struct {
		args wire.PlaceArgs
		want string
	}{
		{wire.PlaceArgs{Value: "Fast"}, "fast,ssd"},
		{wire.PlaceArgs{Value: "hdd"}, "hdd"},
		{wire.PlaceArgs{}, "ssd"},
		{wire.PlaceArgs{Reset: true}, "new,ssd"},
	} {
		k.args.Server, k.args.Disk = s.reg.Addr, DiskID(2)
		orders := s.orders[wire.KindDrainDisks]
		r, err := c.place(c.Topology.SetLabels, k.args)
		c.must(err)
		c.wantEach(func(s wire.ServerStatus) string { return s.Labels + s.Disks[0].Labels }, "", k.want)
		if pinned := s.orders[wire.KindDrainDisks] > orders; r.Value != k.want || pinned == k.args.Reset {
			t.Errorf("%+v: %+v; the disk is pinned: %v", k.args, r, pinned)
		}
		c.must(c.Replicas.plan.Layout().Check(class.MustParse("1"+strings.Split(k.want, ",")[0]), 1))
	}
	for want, args := range map[status.Code]wire.PlaceArgs{
		status.NotKnown:    {Server: s.reg.Addr, Disk: DiskID(1)},
		status.Invalid:     {Server: s.reg.Addr, Disk: DiskID(2), Value: "ssd,hdd"},
		status.Unsupported: {Server: c.server(1).reg.Addr, Disk: DiskID(1)},
	} {
		_, err := c.place(c.Topology.SetLabels, args)
		wantCode(t, fmt.Sprint(args), err, want)
	}
}

// TestPlacementKnowsSites: placement has the racks and the labels, also under the next leader.
func TestPlacementKnowsSites(t *testing.T) {
	c := newCluster(t, 2)
	want := func(can bool) {
		t.Helper()
		for _, rule := range []string{"2 apart=rack", "fast,*"} {
			if err := c.Replicas.plan.Layout().Check(class.MustParse(rule), 2); (err == nil) != can {
				t.Errorf("%s: %v; want that it can be met: %v", rule, err, can)
			}
		}
	}
	want(false)
	c.server(1).relabel("r1", "fast")
	want(true)
	c.stepDown()
	for _, s := range c.servers {
		s.join()
	}
	c.lead()
	want(true)
	c.stepDown()
	c.lead()
	for _, s := range c.servers { // as after a restart of the only master
		s.join()
	}
	want(true)
}

// BenchmarkLoadMap times what the loop of a leader with 1,000 chunkservers does to load the largest map.
func BenchmarkLoadMap(b *testing.B) {
	c := newCluster(b, 0)
	for i := range 1000 {
		s := c.addServer()
		s.reg.Addr = fmt.Sprintf("10.%d.%d.1:9422", i/256, i%256)
		s.join()
	}
	var maps [2]topology.Map
	for m := range maps {
		var text strings.Builder
		for _, i := range rand.Perm(topology.MaxRules) {
			fmt.Fprintf(&text, "10.%d.%d.0/25 dc%d|rack%d\n", i/256, i%256, m, i/20)
		}
		var err error
		maps[m], err = topology.Parse("map", text.String())
		c.must(err)
	}
	for n := 0; b.Loop(); n++ {
		reply, err := await(c, func(done func(*wire.PlaceReply, error)) { c.Topology.load(maps[n%2], "", done) })
		if c.must(err); len(reply.Hosts) != 1000 {
			b.Fatalf("%d hosts are in another rack", len(reply.Hosts))
		}
	}
}
