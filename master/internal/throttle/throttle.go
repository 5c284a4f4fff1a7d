// Package throttle holds all mounts of a credential together to its limits. It has one token bucket for each limit:
//
//   - Requests for names and attributes wait here, before they lock or revoke anything (ops.go).
//   - Chunkservers pay here for the bytes that they serve, and let requests wait themselves (bytes.go, fair.Account).
//   - A mount for which others wait is exempt until it has answered, and its credential pays afterwards (exempt.go).
//
// Nothing of this is logged: under a new leader all buckets begin full. The loop of the leading master owns a Manager
// for one term, and all methods run on its goroutine.
package throttle

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/sched/fair"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	// settleMost is how long a new limit waits for mounts to write what they have buffered. At the new rate that could
	// stop their programs for minutes.
	settleMost = 2 * time.Second
	// measureEvery is the time over which rates are shown.
	measureEvery = 2 * time.Second
)

// Host is the master's loop.
type Host interface {
	// Nanos is the monotonic clock.
	Nanos() int64
	// Later runs f in this turn of the loop, after the current step.
	Later(f func())
	// After runs f in a later turn.
	After(d time.Duration, f func())
	// Announce sends the connected mounts of a credential its limits, and calls done when all have answered.
	Announce(credential string, r auth.Rates, done func())
}

// Mount is a session.
type Mount struct {
	Session    uint64
	Credential string // "": it has the cluster key
	Old        bool   // it does not name its session to chunkservers
}

// Manager enforces the limits of all credentials.
type Manager struct {
	host     Host
	tenants  map[string]*tenant // the credentials with limits
	byKey    map[auth.PublicKey]*tenant
	awaited  map[uint64]*awaited // by session
	measured time.Duration
	closed   bool
}

// tenant is a credential with limits.
type tenant struct {
	keys             []auth.PublicKey
	read, write, ops meter
	settling         int // announcements that are under way

	held    fair.Queue[uint64, request] // by session
	waking  bool                        // a timer will look at them
	exempt  []Mount
	renewed time.Duration // when chunkservers were last sent exempt
	repaid  time.Duration // when the bytes that were exempt will have been earned
}

// meter is one limit.
type meter struct {
	fair.Bucket
	payers map[Server]time.Duration // until when each counts

	used      uint64        // since the last measurement
	rate      uint64        // in the one before
	throttled time.Duration // until when it is shown so
}

// New makes a Manager without limits.
func New(host Host) *Manager { return &Manager{host: host, awaited: map[uint64]*awaited{}} }

// Close ends the term. What waits is dropped, as are the connections on which it has come.
func (m *Manager) Close() { m.closed = true }

func (m *Manager) now() time.Duration { return time.Duration(m.host.Nanos()) }

func (m *Manager) after(d time.Duration, f func()) {
	m.host.After(d, func() {
		if !m.closed {
			f()
		}
	})
}

// Update puts the limits of a table in force.
func (m *Manager) Update(table state.Credentials) {
	old := m.tenants
	m.tenants, m.byKey = map[string]*tenant{}, map[auth.PublicKey]*tenant{}
	for _, k := range table.All() {
		if !k.Limited() {
			continue
		}
		t := old[k.Name]
		if t == nil {
			t = new(tenant)
		}
		m.tenants[k.Name], t.keys = t, k.Keys()
		for _, key := range t.keys {
			m.byKey[key] = t
		}
		m.setRates(k.Name, t, k.Rates)
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if m.tenants[name] == nil {
			m.setRates(name, old[name], auth.Rates{})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.awaited)) {
		m.watch(m.awaited[id])
	}
}

func (t *tenant) rates() auth.Rates {
	return auth.Rates{Read: t.read.Rate, Write: t.write.Rate, Ops: t.ops.Rate}
}

func (m *Manager) setRates(name string, t *tenant, r auth.Rates) {
	if r == t.rates() {
		return
	}
	t.read.set(r.Read)
	t.write.set(r.Write)
	t.ops.set(r.Ops)
	t.settling, t.repaid = t.settling+1, 0
	m.release(t)
	over := false
	settled := func() {
		if !over {
			over, t.settling = true, t.settling-1
		}
	}
	if m.host.Announce(name, r, settled); !over {
		m.after(settleMost, settled)
	}
}

func (t *meter) set(rate uint64) {
	if rate != t.Rate {
		t.Bucket, t.throttled = fair.Bucket{Rate: rate}, 0
	}
}

// Rates are the limits of a credential.
func (m *Manager) Rates(credential string) auth.Rates {
	if t := m.tenants[credential]; t != nil {
		return t.rates()
	}
	return auth.Rates{}
}

// Tick does what depends on time alone.
func (m *Manager) Tick() {
	now := m.now()
	took := now - m.measured
	if took >= measureEvery {
		m.measured = now
	}
	for _, name := range slices.Sorted(maps.Keys(m.tenants)) {
		t := m.tenants[name]
		if len(t.exempt) > 0 && now-t.renewed >= renewEvery {
			m.announceExempt(t)
		}
		for _, limit := range [...]*meter{&t.read, &t.write, &t.ops} {
			maps.DeleteFunc(limit.payers, func(_ Server, until time.Duration) bool { return until <= now })
			if took >= measureEvery {
				limit.rate, limit.used = uint64(float64(limit.used)/took.Seconds()), 0
			}
		}
	}
}

// Describe returns the limits of a credential, and what it uses of them; nil: it has none.
func (m *Manager) Describe(credential string) *wire.RateLimits {
	t, now := m.tenants[credential], m.now()
	if t == nil {
		return nil
	}
	return &wire.RateLimits{Read: t.read.describe(now), Write: t.write.describe(now), Ops: t.ops.describe(now)}
}

// All is Describe for all credentials with limits.
func (m *Manager) All() map[string]*wire.RateLimits {
	all := make(map[string]*wire.RateLimits, len(m.tenants))
	for name := range m.tenants {
		all[name] = m.Describe(name)
	}
	return all
}

func (t *meter) describe(now time.Duration) *wire.RateLimit {
	if t.Rate == 0 {
		return nil
	}
	return &wire.RateLimit{Limit: t.Rate, Rate: t.rate, Throttled: now < t.throttled}
}

// delays notes that requests have to wait so long.
func (t *meter) delays(wait, now time.Duration) {
	if wait > 0 {
		t.throttled = now + wait + measureEvery
	}
}
