package chunks

import (
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/wire"
)

// The parts report what they see of chunkservers and disks. Which of it is news is for the log of events to decide.

// recordBack reports a chunkserver that is connected to the leader.
func (t *term) recordBack(s *server) {
	t.host.Record(wire.Event{Kind: wire.EventServerBack, Subject: s.addr, ID: s.id.String()})
}

// recordLost reports the end of a chunkserver's connection. why is nil if it has made another one.
func (t *term) recordLost(s *server, why error) {
	e := wire.Event{Kind: wire.EventServerLost, Subject: s.addr, ID: s.id.String(), Text: "it has registered anew"}
	if why != nil {
		e.Text = why.Error()
	}
	t.host.Record(e)
}

// recordDisks reports the disks of a chunkserver that have ceased to serve, and those that have begun to.
func (t *term) recordDisks(s *server, left, arrived []inventory.Disk) {
	event := func(kind wire.EventKind, d *inventory.Disk) wire.Event {
		return wire.Event{Kind: kind, Subject: s.addr + ":" + d.Path, ID: DiskID(d.ID)}
	}
	for i := range left {
		d := &left[i]
		e := event(wire.EventDiskMissing, d)
		if d.Condition == inventory.Failed {
			e.Kind = wire.EventDiskFailed
		}
		for k := range s.beat.Disks {
			if r := &s.beat.Disks[k]; r.Failed && r.Path == d.Path {
				e.Text = r.Error
			}
		}
		t.host.Record(e)
	}
	for i := range arrived {
		t.host.Record(event(wire.EventDiskBack, &arrived[i]))
	}
}

// rollCall reports the chunkservers that do not come to a new leader: no connection of theirs ends in its term.
type rollCall struct {
	*term
	servers *Servers
	done    bool
}

func (c *rollCall) tick() {
	if c.done || c.host.Now().Sub(c.begun) < c.cfg.ServerWait {
		return
	}
	c.done = true
	for _, s := range c.servers.expected() {
		if !c.servers.byID[s.ID].connected() {
			c.host.Record(wire.Event{
				Kind: wire.EventServerLost, Subject: s.Addr, ID: s.ID.String(), Text: "it has not come to the new leader",
			})
		}
	}
}
