package chunks

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// loseSmallFiles stores files on two chunkservers, adds a third with more features, and loses the first.
func loseSmallFiles(t *testing.T, files int, more wire.Features) (c *cluster, target *fakeServer, ids []chunk.ID) {
	c = newCluster(t, 2)
	for range files {
		_, loc := c.store()
		ids = append(ids, loc.Chunk)
	}
	target = c.addServer()
	target.more = more
	target.join()
	c.must(c.Registry.Beat(target.conn, &wire.Beat{Disks: target.reg.Disks}))
	c.server(1).die()
	return c, target, ids
}

func TestRepairDoesNotWaitForTicks(t *testing.T) {
	for _, k := range []struct {
		more            wire.Features
		single, batches int
	}{{0, 3000, 0}, {wire.BatchedRepair, 0, 6}} {
		c, target, _ := loseSmallFiles(t, 3000, k.more)
		c.pass(time.Second + tick)
		single, batches := target.orders[wire.KindReplicate], target.orders[wire.KindReplicateMany]
		if counts := c.Census.Counts(); single != k.single || batches != k.batches || counts != (Counts{}) {
			t.Errorf("features %#x: %d single orders, %d batches, %+v", k.more, single, batches, counts)
		}
		if c.Replicator.Measure(1); c.Replicator.Speed(placement.ForRepair) != (Speed{Copies: 3000, Bytes: 3000 * 5}) {
			t.Errorf("speed %+v", c.Replicator.Speed(placement.ForRepair))
		}
	}
}

func TestChunkOfBatchFails(t *testing.T) {
	c, _, ids := loseSmallFiles(t, 10, wire.BatchedRepair)
	delete(c.server(2).copies, ids[4])
	c.pass(time.Second + tick)
	for i, id := range ids {
		if i == 4 {
			c.wantValid(id, 2)
		} else {
			c.wantValid(id, 2, 3)
		}
	}
}

func TestBatchTimesOut(t *testing.T) {
	c, target, _ := loseSmallFiles(t, 10, wire.BatchedRepair)
	target.silent = true
	c.pass(time.Minute)
	if counts := c.Census.Counts(); counts.Replicating != 10 || counts.Endangered != 10 {
		t.Fatalf("before the limit: %+v", counts)
	}
	target.silent = false
	c.pass(5 * time.Second)
	if counts := c.Census.Counts(); counts != (Counts{}) || len(target.copies) != 10 {
		t.Errorf("after the limit: %+v, %d copies", counts, len(target.copies))
	}
}

func TestProgress(t *testing.T) {
	var p progress
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, nil))
	seconds := func(n, copies int) {
		for range n {
			for range copies {
				p.copied(10)
			}
			p.measure(log, 1, false)
		}
	}
	seconds(100, 0)
	if seconds(1, 5000); p.speed() != (Speed{Copies: 5000, Bytes: 50_000}) {
		t.Errorf("after the first second: %+v", p.speed())
	}
	if seconds(89, 100); int(p.speed().Copies) != 100 {
		t.Errorf("when it has become slower: %+v", p.speed())
	}
	if seconds(pauseMost, 0); p.speed() != (Speed{}) {
		t.Errorf("after the end: %+v", p.speed())
	}
	if seconds(100, 0); strings.Count(text.String(), "\n") != 2 || !strings.Contains(text.String(), "chunks=3000 ") {
		t.Errorf("the log of 90 seconds:\n%s", &text)
	}
}
