// Package quota enforces quotas on the leading master. Package state stores the limits and counts what the tree uses;
// this package accounts for what the tree does not count yet, and refuses in time:
//
//   - a reservation covers a change on its way to the changelog, whose mount waits for the answer;
//   - a grant covers what a mount accepts without asking the master each time (wire.Borrow);
//   - orphans, the open files without a name, stay in the quotas that they had.
//
// Usage, reservations, grants and orphans together never exceed a limit. An async metadata operation, which its mount
// has acknowledged already, is logged in any case.
//
// The master's loop owns the Manager: there is no lock. Its state is volatile, and mounts ask a new leader again.
package quota

import (
	"fmt"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// softPerTick is how many quotas one tick checks against their soft limits.
const softPerTick = 1024

// Host is the master's loop.
type Host interface {
	pipeline.Host
	// Writable lists, in order and once each, the inodes on which a mount holds W.
	Writable() []inode.Ino
	// MountRoots lists the root directory of each session.
	MountRoots() []inode.Ino
	// OwnerName is the name of a user or a group; "" if it is not known, and for a directory.
	OwnerName(of state.QuotaOf) string
}

// Manager enforces the quotas of one state, for one term of leadership.
type Manager struct {
	host Host
	st   *state.State

	promised ledger // reservations and grants
	grants   map[grantKey]*charge
	orphans  orphans
	former   map[state.QuotaOf]formerLimits

	scratch   []state.Quota
	softNext  int  // where Tick continues
	resetting bool // an entry that resets the grace time of a soft limit is in flight
}

// New makes a Manager without reservations or grants.
func New(host Host, st *state.State) *Manager {
	return &Manager{
		host: host, st: st, promised: ledger{}, grants: map[grantKey]*charge{}, orphans: newOrphans(st),
		former: map[state.QuotaOf]formerLimits{},
	}
}

// Tick retries the changes that wait for grants to be returned, and logs which soft limits are exceeded.
func (m *Manager) Tick() {
	m.host.Waits().Wake(wait.For(wait.QuotaReturned))
	if !m.st.HasQuotas() {
		return
	}
	if !m.orphans.scanned {
		m.orphans.scan()
	}
	var op state.QuotaPassed
	if op, m.softNext = m.st.PassedSoft(m.softNext, softPerTick); len(op.List) > 0 {
		m.host.Log(&op, nil)
	}
}

// room returns what all of the quotas still allow, wire.NoLimit where they set no limit. most is the same if every
// reservation, grant and orphan were released.
func (m *Manager) room(quotas ...state.Quota) (left, most inode.Usage) {
	for i := range left {
		left[i], most[i] = wire.NoLimit, wire.NoLimit
	}
	now := m.host.DeadlineTime()
	for i := range quotas {
		q := &quotas[i]
		used, taken, open := m.st.Used(q.Of), m.promised[q.Of], m.orphans.sums[q.Of]
		taken.Add(&open)
		m.resetGrace(q, &used)
		used = m.lessReceipts(q, used)
		for what := range left {
			if limit, limited := q.Most(what, now); limited {
				rest := limit - min(limit, used[what])
				most[what] = min(most[what], rest)
				left[what] = min(left[what], rest-min(rest, taken[what]))
			}
		}
	}
	return left, most
}

// resetGrace ends the grace time of the soft limits that are no longer exceeded, before the usage can grow again.
func (m *Manager) resetGrace(q *state.Quota, used *inode.Usage) {
	var ended bool
	var above uint8
	for what := range q.Passed {
		switch {
		case q.Passed[what] == 0:
		case used[what] <= q.Soft[what]:
			q.Passed[what], ended = 0, true
		default:
			above |= state.SoftLimit(what)
		}
	}
	if ended && !m.resetting {
		m.resetting = true
		op := &state.QuotaPassed{List: []state.PassedLimits{{Of: q.Of, Soft: above}}}
		m.host.Log(op, func(state.Result, error) { m.resetting = false })
	}
}

// fits reports whether there is room for a use. An exhausted limit is no obstacle to a use that does not add to it.
func fits(use, room *inode.Usage) bool {
	for i := range use {
		if use[i] > 0 && use[i] > room[i] {
			return false
		}
	}
	return true
}

// exceeded is the error that names the first of the quotas without room for a use.
func (m *Manager) exceeded(quotas []state.Quota, use *inode.Usage) error {
	for _, q := range quotas {
		left, _ := m.room(q)
		for what := range use {
			if use[what] > 0 && use[what] > left[what] {
				return status.Errorf(status.QuotaExceeded, "%s of %s", inode.UsageNames[what], m.name(q.Of))
			}
		}
	}
	return status.QuotaExceeded
}

// name is the path of a directory, or the kind and number of an owner.
func (m *Manager) name(of state.QuotaOf) string {
	if of.Kind == state.DirQuota {
		return m.st.PathOf(inode.Ino(of.ID))
	}
	return fmt.Sprintf("%s %d", of.Kind, of.ID)
}

// quotasFor lists the quotas that count what an owner has in a directory. The list is valid until the next call.
func (m *Manager) quotasFor(dir inode.Ino, uid, gid uint32) []state.Quota {
	if !m.st.HasQuotas() {
		return nil
	}
	m.scratch = m.st.QuotasFor(m.scratch[:0], dir, uid, gid)
	return m.scratch
}

// quotasOfDir is quotasFor without the quotas of owners.
func (m *Manager) quotasOfDir(dir inode.Ino) []state.Quota {
	return m.quotasFor(dir, access.NoOwner, access.NoOwner)
}

// quotasOfInode is quotasFor for an inode that exists, with or without a name.
func (m *Manager) quotasOfInode(a *inode.Attr) []state.Quota {
	return m.quotasFor(m.orphans.countedIn(a.Ino), a.Uid, a.Gid)
}

// attr returns the attributes of an inode as mounts see them; only Ino is set if it does not exist.
func (m *Manager) attr(ino inode.Ino) inode.Attr {
	a, _ := m.st.Attr(ino)
	a.Ino = ino
	m.FlagOrphan(&a)
	return a
}
