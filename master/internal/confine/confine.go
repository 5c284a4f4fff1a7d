// Package confine is the master's access control: it holds each session that came with a credential to the rule of
// that credential. Which mounts come in at all is the matter of package credentials.
//
//   - What a session reaches: session.go, and mirror.go for that of a mirror.
//   - Whether a request is allowed: check.go, by the inodes that it names (scopes.go), the users of the rule
//     (owners.go) and the limits of an export (limits.go). For whom a tool acts: caller.go.
//   - How a session loses what it had: moveout.go, sweep.go, rulechange.go and evict.go.
//
// The loop owns one Manager, and resets it when a term ends. The Manager owns a Session for each confined session. It
// shares the loop's tables of capabilities and locks. All methods run on the loop's goroutine.
package confine

import (
	"cmp"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop. Its Post is also called from other goroutines.
type Host interface {
	pipeline.Host

	// Nanos is Now on the scale of the tables of waits and capabilities.
	Nanos() int64
	// WakeLocks answers the requests whose wait for a lock is over.
	WakeLocks([]locks.Woken)
	// AwaitRestore makes w wait while an inode is being restored from the trash.
	AwaitRestore(w *wait.Group, ino inode.Ino)
	// AwaitVoided returns wait.ErrWaiting, and calls retry later, if tokens of ended leases may still write at or
	// below top, which is about to move to a directory.
	AwaitVoided(top, to inode.Ino, retry func()) error
	// CheckTrashTime refuses a trash time that a user may not set; nil: the superuser.
	CheckTrashTime(uid *uint32, seconds uint32) error
}

// Mount is the host's side of one session.
type Mount interface {
	// Info describes the mount as it is now.
	Info() Info
	// IP is the address in Info.Addr.
	IP() netip.Addr
	// Conn is its present connection; nil: it has none.
	Conn() Conn
	// Gone reports whether it can no longer be asked for anything.
	Gone() bool
	// Absent reports whether it has been gone for so long that no new rule waits for it.
	Absent() bool
	// Ending reports whether the end of its session is in the changelog, or on its way there.
	Ending() bool

	// Revoke asks it to keep no more than keep on ino. w, which may be nil, waits for the answer.
	Revoke(w *wait.Group, ino inode.Ino, keep inode.Rights)
	// Drop forgets what it holds on an inode that does not exist.
	Drop(ino inode.Ino)
	// Seize is Revoke without asking.
	Seize(ino inode.Ino, keep inode.Rights)
	// LogLostLock has the changelog say that it has lost a lock.
	LogLostLock()
	// Disconnect closes its connection, if it has one.
	Disconnect()
	// Evict ends its session.
	Evict(why string)
}

// Info describes a mount.
type Info struct {
	View
	Host, Mount string // as it says
	Addr        string // of its latest connection
}

// Conn is a connection of a mount. Values are equal if they are the same connection.
type Conn interface {
	// Tell sends m. If the mount accepts it, accepted runs on any goroutine. It may be nil.
	Tell(m *wire.RuleChange, accepted func())
}

// Change is a change in the host's pipeline. Values are equal if they are the same change.
type Change interface {
	attempt
	// Retry is pipeline.Pending's.
	Retry()
	// DrainingSince returns the time that its first call for this change was given.
	DrainingSince(first time.Time) time.Time
}

// attempt is what a barrier needs of its change.
type attempt interface {
	// Logged reports whether the operation is on its way to the changelog.
	Logged() bool
	// Defer is pipeline.Pending's.
	Defer(release func())
}

// Config has the settings of a Manager.
type Config struct {
	RecallLimit time.Duration // after which a session that answers no revocation is evicted
	MaxRevoked  int           // capabilities that one round of a drain revokes
	Log         *slog.Logger
	KindNames   map[wire.Kind]string // of requests, for Log
}

// Manager has the confined sessions, and the changes under way that concern them.
type Manager struct {
	host  Host
	cfg   Config
	st    *state.State
	caps  grants.View
	locks *locks.Table

	sessions map[uint64]*Session
	roots    map[inode.Ino]bool // see settledRoots; nil: to be found anew
	moves    moves
	newRule  attempt // behind the last new rule in the pipeline; nil: there is none
	sweeper  sweeper
}

// New makes a Manager, which is ready after Reset and SetState.
func New(host Host, cfg Config) *Manager { return &Manager{host: host, cfg: cfg} }

// Reset forgets all sessions and changes, and takes the tables of the next term.
func (m *Manager) Reset(c grants.View, k *locks.Table) {
	*m = Manager{host: m.host, cfg: m.cfg, st: m.st, caps: c, locks: k, sessions: map[uint64]*Session{}}
}

// SetState gives the Manager the state to decide by.
func (m *Manager) SetState(st *state.State) { m.st = st }

// Join takes in a session that came with a credential.
func (m *Manager) Join(id uint64, credential string, mount Mount) *Session {
	s := &Session{m: m, mount: mount, id: id, credential: credential, rule: ruleOf(m.st, credential)}
	s.barUntil(m.moves.last)
	s.barUntil(m.newRule)
	m.sessions[id], m.roots = s, nil
	return s
}

// Leave forgets a session that has ended, if it was confined.
func (m *Manager) Leave(id uint64) { delete(m.sessions, id) }

func (m *Manager) sortedSessions() []*Session {
	list := slices.AppendSeq(make([]*Session, 0, len(m.sessions)), maps.Values(m.sessions))
	slices.SortFunc(list, byID)
	return list
}

func byID(a, b *Session) int { return cmp.Compare(a.id, b.id) }

func (m *Manager) exists(ino inode.Ino) bool {
	_, ok := m.st.Attr(ino)
	return ok
}

// attr is zero for an inode that does not exist.
func (m *Manager) attr(ino inode.Ino) inode.Attr {
	a, _ := m.st.Attr(ino)
	return a
}
