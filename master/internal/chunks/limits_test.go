package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (c *cluster) changeLimits(args wire.LimitsArgs) (*wire.Limits, error) {
	return await(c, func(done func(*wire.Limits, error)) { c.Limits.Change(&args, "anna", done) })
}

func TestChangeLimits(t *testing.T) {
	c := newCluster(t, 0)
	defaults := wire.Limits{Repair: wire.Limit{DiskTime: 100}, Move: wire.Limit{DiskTime: 50}, Balance: true}
	want := func(args wire.LimitsArgs, want wire.Limits) {
		t.Helper()
		if got, err := c.changeLimits(args); err != nil || *got != want {
			t.Fatalf("%+v, %v, want %+v", got, err, want)
		}
	}
	rate, low, percent, tooMany, off := uint64(5e6), uint64(100), uint8(25), uint8(101), false
	for _, bad := range []wire.LimitArgs{{Rate: &low}, {DiskTime: &tooMany}, {DiskTime: new(uint8)}} {
		_, err := c.changeLimits(wire.LimitsArgs{Move: bad, Balance: &off})
		wantCode(t, "a limit out of range", err, status.Invalid)
	}
	c.host.Lacks = wire.CopyLimits
	_, err := c.changeLimits(wire.LimitsArgs{Balance: &off})
	wantCode(t, "beside an older master", err, status.Unsupported)
	want(wire.LimitsArgs{}, defaults)

	c.host.Lacks = 0
	changed := defaults
	changed.Repair.Rate, changed.Balance = rate, false
	want(wire.LimitsArgs{Repair: wire.LimitArgs{Rate: &rate}, Balance: &off}, changed)
	changed.Move.DiskTime = percent
	want(wire.LimitsArgs{Move: wire.LimitArgs{DiskTime: &percent}}, changed)
	const text = "repair 4.8 MiB/s and 100 % of disk time; moves 25 % of disk time; rebalancing paused"
	if e := c.host.Events[len(c.host.Events)-1]; e.Kind != wire.EventLimitsChanged || e.Text != text || e.By != "anna" {
		t.Errorf("event %+v", e)
	}
	want(wire.LimitsArgs{Reset: true}, defaults)
}

// A new leader holds repair to the limit in the changelog, and says how long the rest takes at that pace.
func TestLimitHoldsAfterFailover(t *testing.T) {
	c, target, _ := loseSmallFiles(t, 100, 0)
	c.term.cfg.RepairChunkSize = 1e6
	rate := uint64(2e6)
	_, err := c.changeLimits(wire.LimitsArgs{Repair: wire.LimitArgs{Rate: &rate}})
	c.must(err)
	c.stepDown()
	c.lead()
	c.server(2).join()
	target.join()
	c.must(c.Registry.Beat(target.conn, &wire.Beat{Disks: target.reg.Disks}))
	for range 40 {
		c.pass(time.Second)
		c.Replicator.Measure(1)
	}
	m := c.Moves()[placement.ForRepair]
	if m.Chunks < 35 || m.Chunks > 42 || m.ChunkRate < 1.9 || m.ChunkRate > 2.1 ||
		m.Left != float64(m.Chunks)/m.ChunkRate {
		t.Errorf("after 30 s at two chunks a second: %+v", m)
	}
	if m.Bytes != 5*m.Chunks {
		t.Errorf("%d chunks of 5 bytes have %d", m.Chunks, m.Bytes)
	}
}
