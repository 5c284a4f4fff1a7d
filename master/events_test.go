package master

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// awaitEvents waits until a master has events of these kinds, and no others.
func awaitEvents(t *testing.T, m *Master, kinds ...wire.EventKind) []wire.Event {
	t.Helper()
	o := newTool(t, m)
	var list wire.EventList
	eventually(t, "the events are logged", func() bool {
		o.must(wire.AskEvents, nil, &list)
		return len(list.Events) >= len(kinds)
	})
	if !slices.EqualFunc(list.Events, kinds, func(e wire.Event, k wire.EventKind) bool { return e.Kind == k }) {
		t.Fatalf("%+v, want %v", list.Events, kinds)
	}
	return list.Events
}

// TestEventsOutliveTheLeader: a standby has the events, and goes on with them when it leads.
func TestEventsOutliveTheLeader(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	other, s := c.other(lead), newChunkd(t, lead, 1)
	args, err := json.Marshal(wire.MaintainArgs{Server: s.addr, On: true, Seconds: 3600})
	if err != nil {
		t.Fatal(err)
	}
	order := &wire.Admin{What: wire.AskMaintain, Args: args, By: "anna@ws1"}
	eventually(t, "the maintenance begins", func() bool {
		return newTool(t, lead).conn.Call(t.Context(), order, nil, &wire.AdminReply{}) == nil
	})
	s.die()
	var before wire.EventList
	standby := newTool(t, other)
	eventually(t, "the standby knows of the loss", func() bool {
		standby.must(wire.AskEvents, wire.EventsArgs{Subject: s.addr}, &before)
		return len(before.Events) == 2
	})
	if e := before.Events[0]; e.By != "anna@ws1 (127.0.0.1)" || e.Text != "for 1h0m0s" || e.ID != s.id.String() {
		t.Errorf("%+v", e)
	}

	c.kill(lead)
	newChunkd(t, c.leader(), 1)
	var after wire.EventList
	next := newTool(t, other)
	eventually(t, "the chunkserver is back", func() bool {
		next.must(wire.AskEvents, wire.EventsArgs{Kind: "maintenance,server,master-failover"}, &after)
		return len(after.Events) > 0 && after.Events[len(after.Events)-1].Kind == wire.EventServerBack
	})
	last := after.Events[max(0, len(after.Events)-4):] // the first election may have had a failover, too
	if len(last) != 4 || !slices.Equal(last[:2], before.Events) || last[2].Kind != wire.EventMasterFailover ||
		last[2].Subject != other.cfg.Name || !strings.Contains(last[2].Text, lead.cfg.Name) {
		t.Errorf("%+v", after.Events)
	}
}

// TestEventsOutliveARestart: the image of a clean stop has them.
func TestEventsOutliveARestart(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	m := startMaster(t, cfg)
	s := newChunkd(t, m, 1)
	s.die()
	awaitEvents(t, m, wire.EventMasterStarted, wire.EventServerLost)
	newTool(t, m).must(wire.AskForget, wire.ForgetArgs{Server: s.addr}, &wire.ForgetReply{})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	list := awaitEvents(t, startMaster(t, cfg),
		wire.EventMasterStarted, wire.EventServerLost, wire.EventServerForgotten, wire.EventMasterStarted)
	if e := list[2]; e.Subject != s.addr || e.By != "127.0.0.1" || e.Seq != 3 {
		t.Errorf("%+v", e)
	}
}

// TestHandoverEvent: the next leader knows who has ordered the handover.
func TestHandoverEvent(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	lead := c.leader()
	c.level()
	eventually(t, "the handover is accepted", func() bool {
		return c.ask(lead, wire.AskHandover, wire.VoterArgs{}) == nil
	})
	var list wire.EventList
	next := newTool(t, c.other(lead))
	eventually(t, "the other master leads", func() bool {
		next.must(wire.AskEvents, wire.EventsArgs{Count: 2}, &list)
		return len(list.Events) == 2 && list.Events[1].Kind == wire.EventMasterFailover
	})
	if e := list.Events[0]; e.Kind != wire.EventMasterHandover || e.Subject != lead.cfg.Name || e.By == "" {
		t.Errorf("%+v", list.Events)
	}
}
