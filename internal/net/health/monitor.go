package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

const (
	// A fault is probed again after a tenth of its age, within these bounds.
	recheckMin = time.Second
	recheckMax = 2 * time.Second
	// directFor is how long no write goes down a chain after a hop has failed. By then the master knows of a path
	// that stays broken.
	directFor = 15 * time.Second
	// spareFor is about how long a master is not probed after it was too busy for a probe. All its mounts doubt it
	// then, at each ping, and every probe is a handshake.
	spareFor = 30 * time.Second
)

// Master names a master where a chunkserver would be named.
func Master(addr string) wire.Replica { return wire.Replica{Addr: addr} }

// Monitor is what one process knows of sick chunkservers, and of its paths to them and to the masters. Its methods
// may be called from any goroutine.
type Monitor struct {
	// Redial is called when the connections to a server are of no use any more: they are stuck behind a large packet,
	// or have small packets for no reason. The owner sets it before Run, and ends them with why.
	Redial func(to wire.Replica, why error)

	cfg      link.Config
	key      atomic.Pointer[auth.PrivateKey] // takes the place of cfg.Credential
	wake     chan struct{}                   // for Run
	changed  chan struct{}
	troubled atomic.Bool // else all that follows is empty

	mu     sync.Mutex
	paths  map[wire.Replica]*path
	wide   map[wire.Replica]bool // carry large packets, although this host's own link is in doubt
	lags   map[part]*lag
	own    []wire.Fault
	mended time.Time // when a path last was
	direct time.Time // zero, or until when no chains are used
	master wire.FaultsReply

	spared map[wire.Replica]time.Time // until when; under mu, whatever troubled says
}

// schedule says when a suspect was probed and is to be again.
type schedule struct {
	since, checked, next time.Time
	probing              bool
}

func (s *schedule) probed(began time.Time) {
	s.probing, s.checked, s.next = false, began, time.Now().Add(min(max(time.Since(s.since)/10, recheckMin), recheckMax))
}

// New makes a Monitor that connects with cfg.
func New(cfg link.Config) *Monitor {
	return &Monitor{
		cfg: cfg, wake: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		paths: map[wire.Replica]*path{}, wide: map[wire.Replica]bool{}, lags: map[part]*lag{},
		spared: map[wire.Replica]time.Time{},
	}
}

// SetCredential has later probes made with another key.
func (m *Monitor) SetCredential(key *auth.PrivateKey) { m.key.Store(key) }

// dialing is how probes connect.
func (m *Monitor) dialing() link.Config {
	cfg := m.cfg
	cfg.Credential = cmp.Or(m.key.Load(), cfg.Credential)
	return cfg
}

func ring(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Changed has an element when there is something new to report.
func (m *Monitor) Changed() <-chan struct{} { return m.changed }

// unlock ends a change.
func (m *Monitor) unlock() {
	m.troubled.Store(len(m.paths)+len(m.lags)+len(m.own)+len(m.master.Apart) > 0 || !m.direct.IsZero())
	m.mu.Unlock()
}

// HopFailed notes that a chunkserver has not reached the next one of a chain.
func (m *Monitor) HopFailed() {
	m.mu.Lock()
	defer m.unlock()
	m.direct = time.Now().Add(directFor)
	ring(m.wake)
}

// SetOwn sets what a chunkserver has to report of itself.
func (m *Monitor) SetOwn(faults ...wire.Fault) {
	m.mu.Lock()
	defer m.unlock()
	m.own = faults
}

// Suspect says whether a chunkserver is better left alone by a reader that has the choice.
func (m *Monitor) Suspect(r wire.Replica) bool {
	if !m.troubled.Load() {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.suspect(r)
}

// suspect is Suspect with mu held.
func (m *Monitor) suspect(r wire.Replica) bool {
	p := m.paths[r]
	return p != nil && p.fault != 0 || m.hasLag(r.Server)
}

// Chains implements writeback.Routes. A suspect is written to directly, which shows whether it is the one that fails.
func (m *Monitor) Chains(replicas []wire.Replica) bool {
	if !m.troubled.Load() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.direct.IsZero() && !slices.ContainsFunc(replicas, func(r wire.Replica) bool {
		return m.suspect(r) || slices.Contains(m.master.Apart, r.Server)
	})
}

// Run probes what is in doubt or faulty until ctx is over. A probe that waits holds up no later one.
func (m *Monitor) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for ctx.Err() == nil {
		var tick <-chan time.Time
		if m.troubled.Load() {
			tick = time.After(recheckMin / 4)
		}
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-tick:
		}
		paths, links := m.due(time.Now())
		for _, to := range paths {
			probes.Go(func() { m.check(ctx, to) })
		}
		for _, l := range links {
			probes.Go(func() { m.retime(ctx, &l) })
		}
	}
}

// due forgets what has expired and returns what is to be probed. That is not due again until its result is in.
func (m *Monitor) due(now time.Time) (paths []wire.Replica, links []lag) {
	m.mu.Lock()
	defer m.unlock()
	if now.After(m.direct) {
		m.direct = time.Time{}
	}
	for to, p := range m.paths {
		if !p.probing && now.After(p.next) {
			p.probing, paths = true, append(paths, to)
		}
	}
	maps.DeleteFunc(m.lags, func(p part, l *lag) bool { return p.disk != 0 && now.Sub(l.checked) > diskKnownFor })
	for p, l := range m.lags {
		if p.disk == 0 && !l.probing && now.After(l.next) {
			l.probing, links = true, append(links, *l)
		}
	}
	return paths, links
}
