package throttle

import (
	"time"

	"github.com/varvefs/varve/internal/sched/fair"
	"github.com/varvefs/varve/wire"
)

// Server is the connection of a chunkserver. Values are equal if it is the same.
type Server interface{ Notify(m wire.Message) }

// Charge takes a chunkserver's payment.
func (m *Manager) Charge(from Server, c *wire.Charge) *wire.ChargeReply {
	t, now := m.byKey[c.Key], m.now()
	if t == nil { // the news is on its way
		return &wire.ChargeReply{}
	}
	limit, wait := &t.read, time.Duration(0)
	if c.Write {
		limit = &t.write
	}
	if t.settling == 0 {
		limit.Overdraw(c.Exempted, debtMost, now)
		// What is exempt during a stand-still stays in the bucket for the next one. Between the two, requests are served.
		if wait = limit.Take(c.Bytes, now); c.Exempted > 0 && now >= t.repaid+2*wakeEvery {
			t.repaid = now + wait
		}
		limit.used += c.Bytes + c.Exempted
		limit.delays(wait, now)
	}
	if _, known := limit.payers[from]; !known && len(t.exempt) > 0 {
		t.sendExempt(from)
	}
	if limit.payers == nil {
		limit.payers = map[Server]time.Duration{}
	}
	limit.payers[from] = now + wait + fair.WindowLife
	return &wire.ChargeReply{Wait: int64(wait), Servers: uint32(len(limit.payers))}
}

// Repaid is when, by Host.Nanos, the credential of a mount will have earned the bytes that were exempt.
// Until then its mounts acquire no file: else two of them could take one from each other, and be exempt for ever. It is 0
// for a mount that passes.
func (m *Manager) Repaid(who Mount) int64 {
	if t := m.tenants[who.Credential]; t != nil && !m.passes(t, who.Session) {
		return int64(t.repaid)
	}
	return 0
}

// Relayed counts bytes that a mount has read from another mount, by way of the master.
func (m *Manager) Relayed(who Mount, bytes int) {
	if t, now := m.tenants[who.Credential], m.now(); t != nil && t.settling == 0 {
		t.read.used += uint64(bytes)
		t.read.delays(t.read.Take(uint64(bytes), now), now)
	}
}

// ReadsEarned is when, by Host.Nanos, the credential of a mount will have earned all that it has read. It is 0 for a
// mount that need not wait.
func (m *Manager) ReadsEarned(who Mount) int64 {
	t, now := m.tenants[who.Credential], m.now()
	if t == nil || t.read.Debt(now) == 0 || m.passes(t, who.Session) {
		return 0
	}
	return int64(now + t.read.Debt(now))
}
