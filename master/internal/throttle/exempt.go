package throttle

import (
	"slices"
	"time"

	"github.com/varvefs/varve/wire"
)

// The master calls a mount only for the sake of somebody else: to revoke, to ask a writer, to change a rule. The answer
// may depend on any request of the mount that a limit holds: on async operations, on dirty data, on a read that keeps a
// page locked in the kernel. So the whole mount is exempt while a call is late.

const (
	// exemptAfter is when a call is late. Most depend on nothing, and are answered before.
	exemptAfter = 10 * time.Millisecond
	stuckAfter  = 200 * time.Millisecond // see passes
	renewEvery  = wire.ExemptMillis * time.Millisecond / 4
	// debtMost bounds how long a credential stands still for what was exempt. A mount's other programs run at full
	// speed meanwhile, and its answer may wait for a sick chunkserver.
	debtMost = 10 * time.Second
)

// awaited is a mount with calls that it has not answered.
type awaited struct {
	who     Mount
	calls   []*time.Duration // when each was made, the oldest first
	watched bool             // a timer will look at them
}

// Await notes a call to a mount, and returns what is to be called at its end.
func (m *Manager) Await(who Mount) (done func()) {
	if who.Credential == "" {
		return func() {}
	}
	a := m.awaited[who.Session]
	if a == nil {
		a = &awaited{who: who}
		m.awaited[who.Session] = a
	}
	call := new(m.now())
	a.calls = append(a.calls, call)
	m.watch(a)
	return func() {
		if a.calls = slices.DeleteFunc(a.calls, func(c *time.Duration) bool { return c == call }); len(a.calls) == 0 {
			delete(m.awaited, who.Session)
		}
		m.watch(a)
	}
}

// watch makes a mount exempt just while its oldest call is late.
func (m *Manager) watch(a *awaited) {
	t := m.tenants[a.who.Credential]
	if t == nil || m.closed {
		return
	}
	late := len(a.calls) > 0 && m.now()-*a.calls[0] >= exemptAfter
	if len(a.calls) > 0 && !late && !a.watched {
		a.watched = true
		m.after(*a.calls[0]+exemptAfter-m.now(), func() {
			if a.watched = false; len(a.calls) > 0 {
				m.watch(a)
			}
		})
	}
	switch i := slices.Index(t.exempt, a.who); {
	case late == (i >= 0):
		return
	case late:
		t.exempt = append(t.exempt, a.who)
		m.release(t)
	default:
		t.exempt = slices.Delete(t.exempt, i, i+1)
	}
	m.announceExempt(t)
}

// announceExempt sends the exempt sessions to the chunkservers at which requests may wait. Any other pays first.
func (m *Manager) announceExempt(t *tenant) {
	t.renewed = m.now()
	for s := range t.read.payers {
		t.sendExempt(s)
	}
	for s := range t.write.payers {
		if _, sent := t.read.payers[s]; !sent {
			t.sendExempt(s)
		}
	}
}

func (t *tenant) sendExempt(to Server) {
	sessions := make([]uint64, len(t.exempt))
	for i, who := range t.exempt {
		if !who.Old {
			sessions[i] = who.Session
		}
	}
	for _, key := range t.keys {
		to.Notify(&wire.Exempt{Key: key, Sessions: sessions})
	}
}
