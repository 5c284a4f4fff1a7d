package master

import (
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/master/internal/events"
)

// checkResources runs beside the loop, since a sick disk can hold it up.
func (m *Master) checkResources() {
	p := &m.loop.published
	used := p.checks.Master(m.cfg.Keys, p.metadata.Load())
	p.memory.Store(used)
	// Other programs on the host do not count here: one sick host must not stop the cluster.
	p.pressed.Store(checks.Use{Used: used, Limit: uint64(m.cfg.available())}.Short(p.pressed.Load()))
	p.checks.Trouble(checks.Changelog, m.log.Status().Trouble)
	newest, _ := (&imageShelf{m.cfg.Dir}).Newest()
	p.checks.Voter(m.cfg.Dir, uint64(newest.Size))
}

// recordChecks has the leader's log of events follow the health checks of all daemons.
func (l *loop) recordChecks() {
	l.events.Record(events.OfChecks(voterName(l.cfg.ID), l.published.checks.Failures()))
	for s := range l.chunks.Servers.All() {
		if s.Connected && s.Reported {
			l.events.Record(events.OfChecks(s.Addr, s.Beat.Failures))
		}
	}
	if l.net == nil {
		return
	}
	for _, b := range l.net.Beats() {
		if !b.At.IsZero() {
			l.events.Record(events.OfChecks(voterName(b.ID), b.Failures))
		}
	}
}
