package placement

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// repairCase is chunks that have too few copies.
type repairCase struct {
	*Placement
	files *files
}

// newRepairCase has servers with so many disks, and chunks of one size.
func newRepairCase(servers, disks int, size uint32) *repairCase {
	f := &files{chunks: map[chunk.ID]Want{}, next: 1}
	c := &repairCase{New(Config{Size: SizeFunc(func(chunk.ID) uint32 { return size })}, f), f}
	for id := range chunk.Server(servers) {
		_ = c.ServerUp(0, ServerInfo{ID: id + 1, Total: 1 << 40, Free: 1 << 39, Disks: disks, Batches: true})
	}
	return c
}

// add makes n chunks with copies on some servers, before start.
func (c *repairCase) add(n int, goal uint8, on ...chunk.Server) {
	for range n {
		id := c.files.next
		c.files.next++
		c.files.chunks[id] = Want{Version: 1, Min: 1, Goal: goal}
		for _, s := range on {
			c.Report(0, s, []Copy{{Chunk: id, Version: 1}}, false)
		}
	}
}

// start returns the first orders.
func (c *repairCase) start() []Order {
	for _, s := range c.Servers() {
		c.Report(0, s.ID, nil, true)
	}
	return c.Next(second)
}

func batchesOf(orders []Order) map[uint64][]Order {
	batches := map[uint64][]Order{}
	for _, o := range orders {
		batches[o.Batch] = append(batches[o.Batch], o)
	}
	return batches
}

func TestLimitsOfRepair(t *testing.T) {
	for _, k := range []struct {
		disks           int
		size            uint32
		batches, chunks int
	}{
		{1, 4 << 10, 4, 4 * batchChunks},
		{2, 64 << 10, 8, 8 * 256},
		{1, 1 << 20, 4, 4 * 16},
		{1, 8 << 20, 4, 4},
		{1, chunk.Size, 2, 2},
		{36, chunk.Size, 72, 72},
	} {
		c := newRepairCase(2, k.disks, k.size)
		c.add(4500, 2, 1)
		first := c.start()
		if n := len(batchesOf(first)); n != k.batches || len(first) != k.chunks {
			t.Errorf("%+v: %d chunks in %d batches", k, len(first), n)
		}
		if more := c.Refill(second); len(more) > 0 {
			t.Errorf("%+v: %d orders beyond the limit", k, len(more))
		}
		made := 0
		for orders := first; len(orders) > 0; orders = c.Refill(second) {
			for _, o := range orders {
				made++
				c.Done(second, o.ID, status.OK)
			}
		}
		if st := c.Stats(); made != 4500 || st.UnderGoal+st.Replicating > 0 || c.servers[1].in != (traffic{}) {
			t.Errorf("%+v: %d copies made, %+v", k, made, st)
		}
	}
}

// All disks of a source work at once, though the chunks of one of them come first in the queue.
func TestSourcesAreSpreadOverDisks(t *testing.T) {
	const disks = 4
	c := newRepairCase(2, disks, chunk.Size)
	var infos []DiskInfo
	for disk := range uint64(disks) {
		infos = append(infos, DiskInfo{ID: disk + 1, Total: 1 << 38, Free: 1 << 37})
	}
	c.Disks().Set(1, infos)
	diskOf := func(id chunk.ID) uint64 { return 1 + uint64(id-1)/20 }
	c.add(20*disks, 2)
	for id := range chunk.ID(20 * disks) {
		c.Report(0, 1, []Copy{{Chunk: id + 1, Version: 1, Disk: diskOf(id + 1)}}, false)
	}
	orders, read := c.start(), map[uint64]int{}
	for _, o := range orders {
		read[diskOf(o.Chunk)]++
		c.Done(second, o.ID, status.OK)
	}
	if len(read) != disks || len(orders) != 2*disks {
		t.Errorf("orders by disk: %v", read)
	}
	for _, d := range c.servers[0].disks.list {
		if d.out != (traffic{}) {
			t.Errorf("disk %d is left with %+v", d.info.ID, d.out)
		}
	}
}

// A batch has chunks that the same servers have, and so never one that its target has.
func TestBatchesHaveChunksAlike(t *testing.T) {
	c := newRepairCase(3, 1, 100)
	for range 50 {
		c.add(1, 3, 1, 2)
		c.add(1, 3, 1, 3)
	}
	batches := batchesOf(c.start())
	for _, batch := range batches {
		for _, o := range batch {
			if want := chunk.Server(2 + o.Chunk%2); o.Server != want || slices.Contains(o.From, want) {
				t.Fatalf("%+v", o)
			}
		}
	}
	if len(batches) != 2 {
		t.Errorf("%d batches", len(batches))
	}
}

func TestChunksOfBatchChange(t *testing.T) {
	c := newRepairCase(2, 1, 100)
	c.add(3, 2, 1)
	orders := c.start()
	delete(c.files.chunks, 1)
	c.Freed(1, 1)
	c.files.chunks[2] = Want{Version: 2, Min: 1, Goal: 2, Leased: true}
	c.Lease(2)
	for _, o := range orders {
		c.Done(second, o.ID, status.OK)
	}
	c.files.chunks[2] = Want{Version: 2, Min: 2, Goal: 2}
	c.LeaseEnd(2, true)
	if written, untouched := c.Usable(2), c.Usable(3); len(written) != 1 || len(untouched) != 2 {
		t.Errorf("the written chunk is on %v, the other on %v", written, untouched)
	}
	if !slices.ContainsFunc(c.Next(second), func(o Order) bool { return o.Server == 2 && len(o.Deletes) == 1 }) {
		t.Error("the copy of the freed chunk stays")
	}
}

// Chunks with two copies do not take the capacity that those with one are waiting for, however far back in their queue.
func TestEndangeredChunksGoFirst(t *testing.T) {
	c := newRepairCase(4, 4, chunk.Size)
	c.Start(0, []chunk.Server{1, 2, 3, 4}) // else each chunk is queued when it has its first copy
	c.add(10*refusalLimit, 2, 1)
	c.add(10, 2, 2)
	c.add(100, 3, 2, 3)
	degraded := 0
	for _, o := range c.start() {
		if c.files.chunks[o.Chunk].Goal == 3 {
			degraded++
		}
	}
	if degraded > 1 {
		t.Errorf("%d orders for chunks with two copies", degraded)
	}
}

// The repair of a million small chunks on 1,000 servers of 36 disks.
func BenchmarkRefill(b *testing.B) {
	const servers, chunks = 1000, 1_000_000
	var longest time.Duration
	for b.Loop() {
		b.StopTimer()
		c := newRepairCase(servers, 36, 4<<10)
		for i := range chunks / 100 {
			c.add(100, 2, chunk.Server(1+i%servers))
		}
		orders := c.start()
		b.StartTimer()
		for len(orders) > 0 {
			for _, o := range orders {
				c.Done(second, o.ID, status.OK)
			}
			began := time.Now()
			orders = c.Refill(second)
			longest = max(longest, time.Since(began))
		}
	}
	b.ReportMetric(float64(b.N)*chunks/b.Elapsed().Seconds(), "chunks/s")
	b.ReportMetric(longest.Seconds()*1000, "ms/longest")
}
