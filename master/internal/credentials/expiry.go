package credentials

import (
	"cmp"
	"math"
	"time"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	warnAhead     = 7 * 24 * time.Hour // of an expiry, the status names the credential
	writeOutAhead = 30 * time.Second   // of an expiry, mounts refuse changes and write what they have accepted
)

// writeOutAt is when the mounts of a credential begin to write out. Of a very short lifetime that takes only half.
func (m *Manager) writeOutAt(k *state.Credential) int64 {
	if k.Rule.Expires == 0 {
		return math.MaxInt64
	}
	return max(k.Rule.Expires-int64(writeOutAhead), m.halfway[k.Name])
}

func (m *Manager) writesOut(k *state.Credential) bool {
	return m.host.UpcomingTime() >= m.writeOutAt(k)
}

// lifetimeFrom is when a lifetime begins. While a step of the clock is not confirmed, the tool's clock chooses between
// the old time and the new one.
func (m *Manager) lifetimeFrom(args *wire.CredentialArgs) int64 {
	wall := m.host.Now().UnixNano()
	return max(m.now(), min(cmp.Or(args.Clock, wall), wall))
}

// noteLifetime follows an order that has turned the credential before into k. Either may be nil.
func (m *Manager) noteLifetime(name string, before, k *state.Credential) {
	switch {
	case k == nil:
		delete(m.halfway, name)
	case before == nil || before.Rule.Expires != k.Rule.Expires:
		m.halfway[name] = m.now() + (k.Rule.Expires-m.now())/2
	}
}

func (m *Manager) expiresSoon(k *state.Credential) bool {
	left := k.Rule.Expires - m.now()
	return left > 0 && left <= int64(warnAhead)
}

// Expiring counts the credentials that mounts use and that expire within a week.
func (m *Manager) Expiring() int {
	table, names := m.table(), map[string]bool{}
	for _, who := range m.host.Mounts() {
		if k := table.Named(who.Credential); k != nil && m.expiresSoon(k) {
			names[k.Name] = true
		}
	}
	return len(names)
}
