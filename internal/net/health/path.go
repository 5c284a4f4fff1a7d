package health

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// path is the state of a network path to a server that is in doubt or faulty.
type path struct {
	schedule
	finding
	missed bool // the last check could not connect; it takes two such checks for a fault
}

// finding is what is wrong with a path.
type finding struct {
	fault wire.FaultKind // 0: nothing, so far
	err   error
	small bool // connections are made with small packets, which get through
}

func (f *finding) narrow() bool { return f.fault == wire.FaultLargeOut || f.fault == wire.FaultLargeIn }

// jammed reports whether writes get stuck on the path, because it drops large outgoing packets.
func (f *finding) jammed() bool { return f.fault == wire.FaultLargeOut && !f.small }

// Doubt has the path to a server checked, because a connection to it has failed.
func (m *Monitor) Doubt(to wire.Replica) {
	m.mu.Lock()
	defer m.unlock()
	if !time.Now().Before(m.spared[to]) {
		m.doubt(to)
	}
}

// spare ignores doubts about a master for a while.
func (m *Monitor) spare(master wire.Replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spared[master] = time.Now().Add(spareFor/2 + rand.N(spareFor))
}

func (m *Monitor) doubt(to wire.Replica) *path {
	if m.paths[to] == nil {
		m.paths[to] = &path{schedule: schedule{since: time.Now()}}
		ring(m.wake)
	}
	return m.paths[to]
}

// finding returns the confirmed fault of the path to a server, or the zero finding.
func (m *Monitor) finding(to wire.Replica) finding {
	if !m.troubled.Load() {
		return finding{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// What has mended one path may have mended all. A writer must not drop the replicas behind the others.
	if p := m.paths[to]; p != nil && p.checked.After(m.mended) {
		return p.finding
	}
	return finding{}
}

// Blocked returns an error if a new connection for writes to a chunkserver would only wait for a timeout.
func (m *Monitor) Blocked(to wire.Replica) error {
	if f := m.finding(to); f.jammed() || f.fault == wire.FaultSilent {
		return f.err
	}
	return nil
}

// SmallPackets reports whether a new connection to a server should have link.Config.SmallPackets. While this host's own
// link is in doubt, that holds for every path that has not been checked.
func (m *Monitor) SmallPackets(to wire.Replica) bool {
	if !m.troubled.Load() {
		return false
	}
	m.mu.Lock()
	defer m.unlock()
	if p := m.paths[to]; p != nil && p.fault != 0 {
		return p.small
	}
	if m.wide[to] || !m.ownLink() {
		return false
	}
	m.doubt(to).small = true
	return true
}

// OwnLink reports whether this host's own link probably loses large packets, because several paths do.
func (m *Monitor) OwnLink() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ownLink()
}

func (m *Monitor) ownLink() bool {
	narrow := 0
	for _, p := range m.paths {
		if p.narrow() {
			narrow++
		}
	}
	return narrow >= 2
}

// check probes a path.
func (m *Monitor) check(ctx context.Context, to wire.Replica) {
	began, cfg := time.Now(), m.dialing()
	var f finding
	connected := false
	if to.Server == 0 {
		cfg.Connected = func() { connected = true }
	}
	if f.fault, f.err = CheckPath(ctx, cfg, to); f.narrow() {
		cfg.SmallPackets = true
		fault, _ := CheckPath(ctx, cfg, to) // report the first error, not this one
		f.small = fault == 0
	}
	if ctx.Err() != nil {
		return
	}
	if f.fault == 0 && f.err != nil { // a host was too busy for a verdict
		f = m.lastLoss(to)
	}
	if to.Server == 0 && !f.narrow() {
		f = finding{} // the Monitor's owner handles unreachable masters
		if connected && time.Since(began) >= lossAfter {
			m.spare(to)
		}
	}
	was, is := m.checked(to, began, f)
	switch {
	case was.fault == is.fault:
	case is.fault == 0:
		m.cfg.Log.Info("the path to a server is mended", "addr", to.Addr)
	default:
		m.cfg.Log.Warn("the path to a server is faulty; it is probed until it is mended", "addr", to.Addr, "small_packets_instead", is.small, "err", is.err)
	}
	switch {
	case is.small && !was.small, is.jammed() && !was.jammed():
		m.Redial(to, is.err)
	case was.small && !is.small:
		m.Redial(to, status.Errorf(status.Timeout, "the connection to %s needs small packets no longer", to.Addr))
	}
	if was.fault != is.fault {
		ring(m.changed)
	}
}

// lastLoss returns the path's last finding if that is a loss of large packets, and else the zero finding.
func (m *Monitor) lastLoss(to wire.Replica) finding {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.paths[to]; p != nil && p.narrow() {
		return p.finding
	}
	return finding{}
}

// checked notes what a check has found, and returns what was known of the path before and after it.
func (m *Monitor) checked(to wire.Replica, began time.Time, f finding) (was, is finding) {
	m.mu.Lock()
	defer m.unlock()
	p := m.doubt(to)
	if was = p.finding; f.fault == 0 {
		delete(m.paths, to)
		if m.wide[to] = true; !m.ownLink() {
			clear(m.wide)
		}
		if was.fault != 0 {
			m.mended = time.Now()
			for _, other := range m.paths {
				other.next = time.Time{}
			}
		}
		return was, f
	}
	p.probed(began)
	if f.narrow() || p.missed {
		p.finding = f
	}
	p.missed = !f.narrow()
	return was, p.finding
}
