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
	// spareFor is about how long a master is not probed after it was too busy for a probe. Otherwise all its mounts
	// would probe it at each ping, and every probe is a handshake.
	spareFor = 30 * time.Second
)

// Master returns the wire.Replica that stands for the master at addr in a Monitor.
func Master(addr string) wire.Replica { return wire.Replica{Addr: addr} }

// Monitor is what one process knows of sick chunkservers, and of its paths to them and to the masters. Its methods
// may be called from any goroutine.
type Monitor struct {
	// Redial is called when the connections to a server should be replaced: they are stuck behind a large packet, or
	// use small packets without need. The owner sets it before Run, and in it closes the connections with the error
	// why.
	Redial func(to wire.Replica, why error)

	cfg      link.Config
	key      atomic.Pointer[auth.PrivateKey] // takes the place of cfg.Credential
	wake     chan struct{}                   // for Run
	changed  chan struct{}
	troubled atomic.Bool // false: paths, lags, own, direct and master.Apart are all empty

	mu     sync.Mutex
	paths  map[wire.Replica]*path
	wide   map[wire.Replica]bool // paths that carry large packets, while this host's own link is in doubt
	lags   map[part]*lag
	own    []wire.Fault
	mended time.Time // when a faulty path last recovered
	direct time.Time // writes use no chains until this time; may be zero
	master wire.FaultsReply

	spared map[wire.Replica]time.Time // masters that are not probed, and until when; ignores troubled
}

// schedule says when a suspect path or link was last probed, and when the next probe is due.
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

// dialing returns the configuration for the connections of probes.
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

// Changed returns a channel that receives a value when there is something new to report to the master.
func (m *Monitor) Changed() <-chan struct{} { return m.changed }

// unlock updates m.troubled and releases m.mu. Use it after any change of the state.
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

// SetOwn sets the faults that a chunkserver reports about itself.
func (m *Monitor) SetOwn(faults ...wire.Fault) {
	m.mu.Lock()
	defer m.unlock()
	m.own = faults
}

// Suspect reports whether a reader that has the choice should avoid a chunkserver.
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

// due drops expired findings, and returns the paths and links to probe now. These are not due again until their probes
// have ended.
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
