package reader

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/wire"
)

// atDistances is a reader and a file with a replica on a hard disk at each of some distances.
func atDistances(t *testing.T, distances ...uint8) (*Reader, *testFile, []*testServer) {
	data := random(3 * blockSize)
	var at []*testServer
	for range distances {
		s := startServer(t, data)
		s.hdd.Store(true)
		at = append(at, s)
	}
	r, f := newTestReader(t, func(c *Config) { c.NoShort = true }, at...)
	f.loc.Distances = distances
	return r, f, at
}

func TestRankByDistance(t *testing.T) {
	r, f, _ := atDistances(t, 3, 1, 2, 1)
	server := func(i int) *servers.Server { return r.cfg.Servers.Get(f.loc.Replicas[i]) }
	want := func(what string, orders ...[]int) {
		t.Helper()
		var got [][]int
		for part := range uint32(8) {
			var order []int
			for _, v := range r.rank(&f.loc, part) {
				order = append(order, slices.IndexFunc(f.loc.Replicas, func(at wire.Replica) bool { return at.Addr == v.Addr() }))
			}
			got = append(got, order)
		}
		slices.SortFunc(got, slices.Compare)
		if got = slices.CompactFunc(got, slices.Equal); !slices.EqualFunc(got, orders, slices.Equal) {
			t.Errorf("%s: orders %v, want %v", what, got, orders)
		}
	}
	want("two in the rack share the parts", []int{1, 3, 2, 0}, []int{3, 1, 2, 0})
	f.loc.Distances[3] = 0
	want("one on this host", []int{3, 1, 2, 0})
	server(3).Begin(100 * blockSize)
	want("that one is busy", []int{1, 3, 2, 0})
	server(1).Begin(100 * blockSize)
	want("the whole rack is busy", []int{3, 1, 2, 0})
}

func TestFarReplicaOnlyInNeed(t *testing.T) {
	for id := range chunk.ID(4) {
		r, f, at := atDistances(t, 2, 1)
		f.loc.Chunk = id * neighbours
		for part := range uint32(3) {
			if first := r.rankRun(&f.loc, nil, part*runShort)[0]; first.Addr() != f.loc.Replicas[1].Addr {
				t.Fatalf("run %d of chunk %v is read from the far replica", part, f.loc.Chunk)
			}
		}
		at[1].damaged.Store(true)
		same(t, r.read(t, f, 100, 1000), at[0].data[100:1100])
	}
}

// TestFarDiskOnlyInNeed: a stream uses all disks in its rack, and one in another rack when those are too slow.
func TestFarDiskOnlyInNeed(t *testing.T) {
	r, f, _ := atDistances(t, 2, 1, 0)
	disks, far, _ := r.disksOf(&f.loc, new(Stream))
	var started []chunk.Server
	s := scheduler{now: func() int64 { return 1 }, disks: map[diskID]*diskQueue{}}
	s.start = func(u *run) { started = append(started, u.disk.at.Server) }
	v := &survey{equal: equallyNear(&f.loc)}
	s.surveyed(v, 1, disks, far)
	add := func(want ...chunk.Server) {
		t.Helper()
		s.add([]*run{{survey: v, blocks: slices.Repeat([]*block{{}}, 8)}})
		if !slices.Equal(started, want) {
			t.Fatalf("runs on the chunkservers %v, want %v", started, want)
		}
	}
	add(3)
	add(3, 2)
	add(3, 2)
	v.disks[0].overtaken.Store(1)
	v.disks[1].overtaken.Store(1)
	add(3, 2, 1)
}

// TestMountsAgree: streams and random reads ask the same replica for a byte, however the master lists the replicas.
// A run goes elsewhere only while that disk is busy.
func TestMountsAgree(t *testing.T) {
	r, f, _ := atDistances(t, 1, 1, 1)
	now := int64(1)
	r.read(t, f, 100, 1000) // the answer tells of a hard disk
	runs := map[*servers.Server]int{}
	for at := uint32(0); at < 3*chunk.Size; at += runShort {
		off := at % chunk.Size
		f.loc.Index = at / chunk.Size
		agreed := r.rankFor(&f.loc, nil, off)[0]
		if runs[agreed]++; runs[agreed] > chunk.Size/runShort {
			t.Fatal("one of three replicas has more than a third of the runs")
		}
		slices.Reverse(f.loc.Replicas)
		s := scheduler{start: func(*run) {}, now: func() int64 { return now }, disks: map[diskID]*diskQueue{}}
		v, stream := &survey{equal: equallyNear(&f.loc)}, new(Stream)
		disks, far, _ := r.disksOf(&f.loc, stream)
		s.surveyed(v, f.loc.Chunk, disks, far)
		await := func(of *Stream) *run {
			u := &run{survey: v, stream: of, blocks: slices.Repeat([]*block{{index: uint64(at / blockSize)}}, 8)}
			s.add([]*run{u})
			s.hurry(u.blocks[0])
			return u
		}
		d := await(stream).disk
		if r.cfg.Servers.Get(d.at) != agreed || r.rankRun(&f.loc, stream, off)[0] != agreed {
			t.Fatalf("at %d a stream asks another replica than a random read", off)
		}
		for range 2 {
			other := await(stream).disk
			if other == nil || other == d {
				t.Fatal("a program waits for its own stream while a replica is idle")
			}
			other.blocks = refillAt
		}
		next := await(stream)
		if next.disk != nil {
			t.Fatal("a stream leaves a disk that is busy with that stream alone")
		}
		if other := await(new(Stream)).disk; other == nil || other == d {
			t.Fatal("a program waits for another stream while a replica is idle")
		}
		now += int64(runPatience)
		s.done(d)
		if s.hurry(next.blocks[0]); next.disk == nil || next.disk == d {
			t.Fatal("a program waits for a slow disk while a replica is idle")
		}
	}
}

// Two chunks share a disk, so half of their runs are its turn.
func TestFreeDiskHelpsAtTheEndOfAFile(t *testing.T) {
	for _, final := range []bool{false, true} {
		s := scheduler{start: func(*run) {}, now: func() int64 { return 1 }}
		busy, free := &diskQueue{blocks: runLong / blockSize}, new(diskQueue)
		v := &survey{done: true, turns: []*diskQueue{busy, free}, disks: []*diskQueue{busy, free}}
		at := func(off uint64) *run {
			return &run{survey: v, final: final, blocks: slices.Repeat([]*block{{index: off / blockSize}}, refillAt+1)}
		}
		others, own := at(0), at(runLong)
		if s.add([]*run{others, own}); own.disk != free || others.disk != nil {
			t.Fatalf("final: %v; the free disk does not begin with its own run", final)
		}
		if s.done(free); (others.disk == free) != final {
			t.Errorf("final: %v; the other run has gone to %v", final, others.disk)
		}
	}
}

func TestRandomReadsSpreadOverSSDs(t *testing.T) {
	r, f, at := atDistances(t, 1, 1)
	at[0].hdd.Store(false)
	at[1].hdd.Store(false)
	r.read(t, f, 100, 1000)
	if r.rankFor(&f.loc, nil, 0)[0] == r.rankFor(&f.loc, nil, blockSize)[0] {
		t.Error("two blocks in a row are read from the same SSD")
	}
}
