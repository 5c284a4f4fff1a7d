// Package reconnect decides how a mount's session goes on over lost connections and failovers: which master is wanted,
// what is claimed there, what is kept or lost with its reply, how long the lease lasts, and which requests are sent
// again, failed or renumbered.
//
// It is pure: the methods of Machine are events, and return effects. Package client/session and the simulation dial,
// send, wait and read the clock.
//
// # The way of a connection
//
// A master says that it leads (Wants). It is sent a SessionOpen (Open), which it grants (Opened) or refuses. If the
// session has Expired, a new one is opened (Expire, Orphans, Renumber). Unanswered requests go first (Resend); then the
// connection takes new ones (Begin) until it is lost (Detach).
package reconnect

import (
	"slices"
	"sync/atomic"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// MaxHeld is the most inodes that one message may list.
const MaxHeld = 65000

// Machine is the state of one mount's session. K is the owner's type for requests, and C that for connections. The zero
// Machine has no session. Calls and the connection need the owner's lock. The atomic fields need none, nor do the
// methods that use only them: Open, Opened, Expire, Renew and Left.
type Machine[K any, C comparable] struct {
	ID    atomic.Uint64 // of the session; 0: there is none
	Epoch atomic.Uint64 // of the master that last granted the session
	Root  atomic.Uint64
	Tries atomic.Uint64 // SessionOpens made
	Lease atomic.Int64  // when all capabilities end, on the owner's clock

	Timeline Timeline

	conn       C // the connection that takes new requests; zero: none
	lastNum    uint64
	pending    map[uint64]*Call[K, C]
	lastSeq    uint64
	doneSeq    uint64 // all changes up to this request ID are answered
	unanswered map[uint64]struct{}
}

// Conn returns the connection that takes new requests, or the zero C.
func (m *Machine[K, C]) Conn() C { return m.conn }

func (m *Machine[K, C]) connected() bool {
	var none C
	return m.conn != none
}

// Detach notes that the connection is lost or given up.
func (m *Machine[K, C]) Detach() {
	var none C
	m.conn = none
}

// Wants reports whether the session should be opened at a master that says it leads in epoch. A master with an earlier
// epoch than the session's was deposed, and does not know yet.
func (m *Machine[K, C]) Wants(epoch uint64) bool {
	return epoch > m.Epoch.Load() || epoch == m.Epoch.Load() && !m.connected()
}

// Summarizes reports whether the SessionOpen for the leader of epoch may have a Bloom filter in place of the list of
// cached capabilities. Only a new leader gets a filter: the leader that granted them compares the list with its table.
func (m *Machine[K, C]) Summarizes(epoch uint64, has wire.Features) bool {
	return m.ID.Load() != 0 && epoch > m.Epoch.Load() && has.Has(wire.Release5)
}

// MustName reports whether a SessionOpen must list an inode individually, not in its Bloom filter.
func MustName(h wire.Held) bool { return h.Open || h.Rights&inode.W != 0 }

// Claims gathers SessionOpen.Held.
type Claims struct{ first, rest []wire.Held }

// Add records that the mount has an inode open, or has capabilities on it.
func (c *Claims) Add(h wire.Held) {
	if MustName(h) {
		c.first = append(c.first, h)
	} else if h.Rights != 0 {
		c.rest = append(c.rest, h)
	}
}

// List returns the inodes that are open or under W, and then as many other capabilities as fit into a message.
func (c *Claims) List() []wire.Held {
	all := slices.Concat(c.first, c.rest)
	return all[:min(len(all), MaxHeld)]
}

// Outcome is what a SessionReply means. The owner acts on it before it renews the lease or looks at a later frame.
type Outcome struct {
	Began      bool            // the session is a new one
	Kept       []wire.Held     // all other capabilities are lost
	KeptCached bool            // capabilities that the SessionOpen did not list are kept, too
	LostLocks  []wire.HeldLock // lost, as are the other locks of the same owners on the same files
	// Reopen says that all locks are lost, and the connection is to be closed. The next SessionOpen claims none, so
	// that the master frees what it has kept of them.
	Reopen bool
}

// Opened applies the reply to a SessionOpen. unclaimed are the locks that did not fit into the SessionOpen.
func (m *Machine[K, C]) Opened(reply *wire.SessionReply, unclaimed []wire.HeldLock) Outcome {
	o := Outcome{Began: m.ID.Swap(reply.Session) != reply.Session, LostLocks: reply.Unlocked, Reopen: reply.LocksLost}
	m.Root.Store(uint64(reply.Root))
	if reply.Forked {
		m.Timeline.fork()
	}
	if failover := m.Epoch.Swap(reply.Epoch) != reply.Epoch; failover && !o.Reopen {
		o.LostLocks = slices.Concat(unclaimed, o.LostLocks)
	}
	if !o.Began {
		o.Kept, o.KeptCached = reply.Kept, reply.KeptCached
	}
	return o
}

// Expired reports whether the refusal of a SessionOpen says that the master has ended the session.
func Expired(err error) bool { return status.CodeOf(err) == status.Stale }

// Expire has the next SessionOpen ask for a new session. All locks are lost.
func (m *Machine[K, C]) Expire() { m.ID.Store(0) }

// Elsewhere reports whether an error means that another master should be asked.
func Elsewhere(err error) bool {
	code := status.CodeOf(err)
	return code == status.NotLeader || code == status.OldEpoch || code == status.Closed
}

// Pager answers wire.ListCached.
type Pager struct{ list []inode.Ino }

// Page returns the answer to m. list is called for the first page.
func (p *Pager) Page(m *wire.ListCached, list func() []inode.Ino) *wire.CachedPage {
	if m.From == 0 {
		p.list = list()
	}
	rest := p.list[min(int(m.From), len(p.list)):]
	if len(rest) < wire.MaxCachedPage {
		p.list = nil
	}
	return &wire.CachedPage{Inos: rest[:min(len(rest), wire.MaxCachedPage)]}
}
