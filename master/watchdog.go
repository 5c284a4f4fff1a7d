package master

import (
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/daemon/watchdog"
)

const loopPart = "its loop"

// newWatchdog watches the loop and the driver of the changelog. It announces a stall to the other voters and to the
// election machine, which hands the leadership over.
func (m *Master) newWatchdog() *watchdog.Watchdog {
	p, hungUp := &m.loop.published, false
	return watchdog.New(watchdog.Config{
		Parts: []watchdog.Part{{Name: "its changelog", Probe: m.log.Probe}, {Name: loopPart, Probe: m.probeLoop}},
		Log:   m.cfg.Log, Excused: p.loading.Load, Stuck: m.cfg.Stuck,
		Futile: func() bool { return !p.started.Load() || m.log.Writing() },
		Changed: func(stall error) {
			hungUp = false
			p.checks.Report(checks.Stall, stall)
			m.log.HoldBack(stall != nil)
			if m.net != nil {
				go m.net.Tell()
			}
		},
		Lasts: func() { // the loop cannot learn that it was deposed, and mounts move only when their connection ends
			if !hungUp && p.ready.Load() && !m.log.Leased() {
				hungUp = true
				go m.loop.hangUp()
			}
		},
	})
}

// probeLoop returns when the loop has had a turn, or has ended.
func (m *Master) probeLoop() {
	turn := make(chan struct{})
	m.in.post(func(*loop) {
		if m.cfg.Probed != nil {
			m.cfg.Probed()
		}
		close(turn)
	})
	select {
	case <-turn:
	case <-m.loop.exit.stopped:
	}
}

// Health is nil unless a part of this master stands still.
func (m *Master) Health() error { return m.watchdog.Err() }

// Stalled reports whether a voter stands still: this one, or another by its last heartbeat.
func (m *Master) Stalled(voter uint64) bool {
	if voter == m.cfg.ID {
		return m.Health() != nil
	}
	return m.net != nil && m.net.Stalled(voter)
}
