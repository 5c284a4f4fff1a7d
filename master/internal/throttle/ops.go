package throttle

import (
	"slices"
	"time"

	"github.com/varvefs/varve/wire"
)

const (
	// MaxHeld bounds the requests that wait for one session: four times its async operations.
	MaxHeld = 16384
	// wakeEvery is the least time between two looks at the requests that wait.
	wakeEvery = 5 * time.Millisecond
)

// request waits for its credential's limit.
type request struct {
	counts bool // else it only keeps its place behind others
	serve  func()
}

// counts reports whether a request is an operation. Those for data are paid in bytes, and those for capabilities, locks
// and the session are what revocations wait for.
func counts(kind wire.Kind) bool {
	switch kind {
	case wire.KindLookup, wire.KindReadDir, wire.KindReadlink, wire.KindGetAttr, wire.KindGetXattr, wire.KindListXattr,
		wire.KindMake, wire.KindLink, wire.KindSetAttr, wire.KindSetXattr, wire.KindRemoveXattr, wire.KindRemove,
		wire.KindRename, wire.KindRevalidate, wire.KindAdmin:
		return true
	}
	return false
}

// Limits reports whether Hold concerns the mounts of a credential.
func (m *Manager) Limits(credential string) bool {
	t := m.tenants[credential]
	return t != nil && (t.ops.Rate > 0 || t.repaid > m.now() || !t.held.Empty())
}

// Hold reports whether a request has to wait. Then it calls serve later. The requests of a mount keep their order, but
// for those that are no operations and may overtake.
func (m *Manager) Hold(who Mount, kind wire.Kind, overtakes bool, serve func()) bool {
	t, q := m.tenants[who.Credential], request{counts(kind), serve}
	switch {
	case t == nil || !q.counts && (overtakes || t.held.Len(who.Session) == 0):
		return false
	case m.passes(t, who.Session) || t.held.Empty() && t.opsWait(m.now()) == 0:
		m.pay(t, q)
		return false
	}
	t.held.Push(who.Session, q)
	m.wakeLater(t)
	return true
}

// Charged counts operations that a request has made beyond its own, and reports whether the limit allows more now.
func (m *Manager) Charged(who Mount, ops int) bool {
	t := m.tenants[who.Credential]
	if t == nil {
		return true
	}
	for range ops {
		m.pay(t, request{counts: true})
	}
	return t.opsWait(m.now()) == 0
}

// Held is how many requests of a mount wait.
func (m *Manager) Held(who Mount) int {
	if t := m.tenants[who.Credential]; t != nil {
		return t.held.Len(who.Session)
	}
	return 0
}

// Flush serves a mount's requests free of charge: their connection has ended, and the mount sends them again.
func (m *Manager) Flush(who Mount) {
	for t := m.tenants[who.Credential]; t != nil && t.held.Len(who.Session) > 0; {
		_, q, _ := t.held.Pop(func(id uint64) bool { return id == who.Session })
		m.host.Later(q.serve)
	}
}

// passes reports whether the requests of a mount go past the limit, since it is exempt. During a stand-still they do so
// only when the call is stuck: else each file that another mount reads would let the next one be made.
func (m *Manager) passes(t *tenant, session uint64) bool {
	return slices.ContainsFunc(t.exempt, func(who Mount) bool { return who.Session == session }) &&
		(t.repaid <= m.now() || m.now()-*m.awaited[session].calls[0] >= stuckAfter)
}

// opsWait is how long operations wait. They do so for bytes that were exempt, too: a new file comes with W, and so with the
// next exemption.
func (t *tenant) opsWait(now time.Duration) time.Duration {
	if t.settling > 0 {
		return 0
	}
	return max(t.ops.Debt(now), t.repaid-now)
}

func (m *Manager) pay(t *tenant, q request) {
	if q.counts && t.settling == 0 {
		t.ops.Overdraw(1, debtMost, m.now())
		t.ops.used++
	}
}

// release serves the requests that need wait no longer.
func (m *Manager) release(t *tenant) {
	for {
		may := func(session uint64) bool { return m.passes(t, session) }
		if t.opsWait(m.now()) == 0 {
			may = nil
		}
		_, q, ok := t.held.Pop(may)
		if !ok {
			break
		}
		m.pay(t, q)
		m.host.Later(q.serve)
	}
	m.wakeLater(t)
}

func (m *Manager) wakeLater(t *tenant) {
	if t.waking || t.held.Empty() {
		return
	}
	wait := max(t.opsWait(m.now()), wakeEvery)
	t.waking = true
	t.ops.delays(wait, m.now())
	m.after(min(wait, 20*wakeEvery), func() { // the limit may change meanwhile
		t.waking = false
		m.release(t)
	})
}

// MayRunAhead reports whether a mount of a credential may get W on a directory. Under W it makes async operations, which
// a revocation would exempt.
func (m *Manager) MayRunAhead(credential string) bool {
	t := m.tenants[credential]
	return t == nil || t.repaid <= m.now() && t.opsWait(m.now()) <= time.Second/time.Duration(max(t.ops.Rate, 1))+wakeEvery
}
