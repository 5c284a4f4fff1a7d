// Package grants is the one place where the master grants capabilities, takes them away, and starts the recovery of
// the leases that a session leaves behind. So it keeps this rule: the session of each lease holds W on the file, or the
// chunk is in recovery (Manager.Check).
//
//   - grant.go grants, and vetoes.go has all reasons not to.
//   - revoke.go takes capabilities away, with the mount's answer or without.
//   - shared.go decides when W is shared, and divides the chunks of such a file among its writers.
//   - queue.go has the order in which waiting requests are served.
//   - patterns.go saves revocations where it knows how an inode is used.
//   - dirs.go gives a few mounts time slices in a directory that they all keep changing.
//   - claims.go decides what a mount keeps on a new connection.
//   - unlisted.go stands in for what mounts have cached until a new leader has their lists.
//   - summary.go keeps in the changelog what a mount may hold, for a leader to which it does not come.
//   - budget.go bounds the capabilities of all sessions together.
//   - pages.go lets the pages of an open file outlast a change of its attributes.
//   - openers.go knows where a file is open without R.
//
// The master's loop owns the Manager for one term of leadership: there is no lock. Sessions are their numbers; 0 is the
// master itself, or a tool.
package grants

import (
	"fmt"
	"iter"
	"math"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/contention"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop.
type Host interface {
	State() *state.State
	Recovery() Recovery
	// Later runs f in this turn of the loop, after the current step.
	Later(f func())
	// Nanos is the monotonic clock.
	Nanos() int64
	// InGrace reports whether some mount has not yet told this leader what it holds.
	InGrace() bool
	// SummariesHold reports whether the changelog has lost no summary of an earlier leader.
	SummariesHold() bool
	// MarkedByOthers reports whether a change that is not of the session is about to change ino.
	MarkedByOthers(ino inode.Ino, session uint64) bool
	// BehindBarrier reports whether a snapshot or a clone is bringing the writers of ino to rest.
	BehindBarrier(ino inode.Ino) bool
	// TrashAllows returns the part of want that the trash lets a session have.
	TrashAllows(session uint64, ino inode.Ino, want inode.Rights) inode.Rights
	// MayHaveSwitched reports whether a directory may show another snapshot of a mirror than a mount has cached.
	MayHaveSwitched(dir inode.Ino) bool
	// Asked is told that a revocation on ino is about to be sent.
	Asked(ino inode.Ino)
}

// Recovery ends the leases of writers that are gone; see chunks.Recovery.
type Recovery interface {
	Start(id chunk.ID)
	StartFile(session uint64, ino inode.Ino, committed bool)
	Has(id chunk.ID) bool
	Unread(ino inode.Ino) bool
	Sizeless(ino inode.Ino) bool
}

// Mount is a session of the loop.
type Mount interface {
	// Unknown reports whether this leader has yet to learn what the mount holds, or that its session has ended.
	Unknown() bool
	// Gone reports whether the session can no longer be asked for anything.
	Gone() bool
	// Unheard reports whether the mount may have missed the answer to its latest claims.
	Unheard() bool
	// Seen reports whether the mount has ever connected to this leader.
	Seen() bool
	// LogLostWrite enters in the changelog that the session has lost W without being asked.
	LogLostWrite()
	// Widens says that the mount must hear nothing more until the changelog has what Manager.Widening returns.
	Widens()
	// Outdates says that the mount is about to lose D on an inode, or a name there, for the sake of another session.
	Outdates(ino inode.Ino)

	// Reaches reports whether ino is inside the root of the session's credential.
	Reaches(ino inode.Ino) bool
	// Claimable returns the part of claimed that the credential allows.
	Claimable(ino inode.Ino, claimed inode.Rights) inode.Rights
	// MayWrite reports whether the mount's options and its credential allow W on ino.
	MayWrite(ino inode.Ino) bool
	// Barred reports whether ino is about to leave the credential's root.
	Barred(ino inode.Ino) bool
	// TooOld reports whether the mount's version lacks a feature that W on ino needs.
	TooOld(ino inode.Ino) bool
	// SnapRights returns the capabilities that snapshots and mirrors allow on ino.
	SnapRights(ino inode.Ino) inode.Rights
}

// View is caps.Table without the methods that grant or take away.
type View interface {
	Held(ino inode.Ino, id uint64) inode.Rights
	Holds(ino inode.Ino, id uint64) inode.Rights
	Others(ino inode.Ino, but uint64) inode.Rights
	Holders(to []caps.Holder, ino inode.Ino, but uint64, mask inode.Rights) []caps.Holder
	Written(id uint64) iter.Seq[inode.Ino]
	Each(at, n uint32, fn func(ino inode.Ino, id uint64, held inode.Rights)) (next uint32)
	StartScan(id uint64)
	Scan(id uint64, n int) []inode.Ino
	Revoking(ino inode.Ino, id uint64) bool
	RevokingAny(id uint64) bool
	Longest(id uint64, now int64) (ino inode.Ino, waited int64)
	Delays(id uint64, before int64) (delays, flushes bool)
	Len() int
	LenOf(id uint64) int
}

// Manager has the capabilities of all sessions.
type Manager struct {
	View
	unlisted

	host       Host
	table      *caps.Table
	dirs       contention.Table
	migrations map[inode.Ino]migration
	sessions   map[uint64]*session
	openers    openers
	queues     map[inode.Ino]*queue
	budget     int    // of records; 0: there is none
	clock      uint64 // counts grants of W and requests that queue
	tenures    map[writer]tenure
	shared     map[inode.Ino]*chunkLocks // has each file with inode.SharedW; nil: an earlier leader has granted that

	Disabled optim.Set
}

// writer is a session that holds W on an inode.
type writer struct {
	session uint64
	ino     inode.Ino
}

// tenure is how a writer has come by W. It is zero if an earlier leader has granted that.
type tenure struct {
	since Moment
	taken bool // from another writer, by a session that would have shared it
}

// endTenure follows the loss of W by a session that has held some rights. A file can count as shared while that session was
// its only writer: a new leader presumes what an outdated summary of another one allows.
func (m *Manager) endTenure(id uint64, ino inode.Ino, held inode.Rights) {
	delete(m.tenures, writer{id, ino})
	if held&inode.S != 0 {
		m.host.Recovery().StartFile(id, ino, true) // a sharer leaves no notes
	}
	if _, shared := m.shared[ino]; shared {
		m.endShare(m.sessions[id], ino)
	}
}

// Moment orders a request among the grants of W. None is 0.
type Moment uint64

// Latest is behind all grants.
const Latest Moment = math.MaxUint64

// Now is behind the grants so far, and before those to come.
func (m *Manager) Now() Moment { return Moment(m.next()) }

func (m *Manager) next() uint64 {
	m.clock++
	return m.clock
}

type session struct {
	Mount
	sharer
	budgeting

	id     uint64
	open   map[inode.Ino]struct{} // see openers
	spared map[inode.Ino]struct{} // of its revocations, those that only RevokeSparing waits for

	summary summary
	filters []inode.Filter // of its unlisted capabilities; nil: it has none
	outside []inode.Ino    // between Confirm and Resume: what it still holds, but no longer reaches
}

// New makes a Manager without sessions.
func New(host Host) *Manager {
	table := caps.New()
	return &Manager{
		View: table, host: host, table: table, migrations: map[inode.Ino]migration{},
		sessions: map[uint64]*session{}, openers: openers{},
		queues: map[inode.Ino]*queue{}, tenures: map[writer]tenure{}, shared: map[inode.Ino]*chunkLocks{},
	}
}

// Join takes a session in.
func (m *Manager) Join(id uint64, mount Mount) {
	m.sessions[id] = &session{Mount: mount, id: id, open: map[inode.Ino]struct{}{}, spared: map[inode.Ino]struct{}{}}
	m.sessions[id].summary = summaryOf(new(state.SummaryOf(m.host.State(), id)))
	m.table.Join(id)
}

// Leave forgets a session that has ended, and recovers its leases.
func (m *Manager) Leave(id uint64) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	m.table.EndAll(id, nil)
	var written []wire.Held
	for ino := range m.table.Written(id) {
		written = append(written, wire.Held{Ino: ino, Rights: m.table.Held(ino, id)})
	}
	m.table.Leave(id)
	for _, h := range written {
		m.endTenure(id, h.Ino, h.Rights)
	}
	m.openers.replace(s, nil)
	m.setFilters(s)
	delete(m.sessions, id)
	m.recoverUnheld(id)
}

// recoverUnheld recovers a session's leases in the files on which it does not hold W.
func (m *Manager) recoverUnheld(id uint64) {
	for _, c := range m.host.State().LeasesOf(id) {
		if !m.writes(id, c.Ino) {
			m.host.Recovery().Start(c.ID)
		}
	}
}

func (m *Manager) writes(id uint64, ino inode.Ino) bool { return m.table.Held(ino, id)&inode.W != 0 }

// KeepsLeases follows an entry that has granted leases, and reports whether the session may use them. If it has lost W
// meanwhile they are recovered, since no revocation would end them.
func (m *Manager) KeepsLeases(id uint64, ino inode.Ino) bool {
	if m.writes(id, ino) {
		return true
	}
	m.host.Recovery().StartFile(id, ino, false)
	return false
}

// Check returns an error for a lease that has neither W nor a recovery. It looks at all leases.
func (m *Manager) Check() (err error) {
	m.host.State().Leases(func(c state.ChunkInfo) bool {
		s := m.sessions[c.Lease]
		if !m.writes(c.Lease, c.Ino) && !m.host.Recovery().Has(c.ID) && (s == nil || !s.Unknown()) {
			err = fmt.Errorf("session %d has a lease on chunk %v of inode %d, without W and without a recovery",
				c.Lease, c.ID, c.Ino)
		}
		return err == nil
	})
	return err
}
