package chunks

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

// wantEvents expects events of these kinds about a subject since the last call, and no others.
func (c *cluster) wantEvents(subject string, kinds ...wire.EventKind) {
	c.t.Helper()
	if !slices.EqualFunc(c.host.Events, kinds, func(e wire.Event, k wire.EventKind) bool {
		return e.Kind == k && e.Subject == subject && e.ID != ""
	}) {
		c.t.Errorf("events %+v, want %v of %s", c.host.Events, kinds, subject)
	}
	c.host.Events = nil
}

func TestEventsOfServersAndDisks(t *testing.T) {
	c := newCluster(t, 2)
	s := c.server(1)
	disk := s.reg.Disks[0]
	failed := disk
	failed.Failed, failed.Error = true, "input/output error"
	c.host.Events = nil

	c.must(c.Registry.Beat(s.conn, &wire.Beat{Disks: []wire.Disk{failed}}))
	if len(c.host.Events) == 0 || c.host.Events[0].Text != failed.Error {
		t.Errorf("the cause is lost: %+v", c.host.Events)
	}
	for _, disks := range [][]wire.Disk{{failed}, {disk}, {disk}, nil} {
		c.must(c.Registry.Beat(s.conn, &wire.Beat{Disks: disks}))
	}
	c.wantEvents(s.reg.Addr+":"+disk.Path, wire.EventDiskFailed, wire.EventDiskBack, wire.EventDiskMissing)

	s.die()
	c.pass(tick)
	c.wantEvents(s.reg.Addr, wire.EventServerLost)

	c.stepDown()
	c.lead()
	c.server(2).join()
	c.host.Events = nil
	c.pass(serverWait - tick)
	c.wantEvents("")
	c.pass(serverWait)
	c.wantEvents(s.reg.Addr, wire.EventServerLost)
}
