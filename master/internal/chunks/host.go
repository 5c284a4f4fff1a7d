package chunks

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop.
type Host interface {
	pipeline.Host

	// State is the tree. A standby may replace it between two turns.
	State() *state.State
	// Epoch is the term that this master leads.
	Epoch() uint64
	// Index is that of the last entry of the changelog that was applied.
	Index() uint64
	// Leased reports whether this master holds the leader's lease, so that no other can lead.
	Leased() bool
	// InGrace reports whether mounts have yet to return to this leader.
	InGrace() bool
	// Timer is After for a function that can be canceled.
	Timer(d time.Duration, f func()) (stop func())

	// HasSession reports whether a session is open.
	HasSession(session uint64) bool
	// LogFor is Log in the name of an open session.
	LogFor(session uint64, op state.Op, done func(state.Result, error))
	// RevokeWrite asks the mount that holds W on a file to return it, and does not wait.
	RevokeWrite(ino inode.Ino)
	// MountsWithout names the mounts that are known to lack some features, but for those whose lease has run out.
	MountsWithout(f wire.Features) []string
	// MountsAway names those that have not come back to this master yet, so that their features are not known.
	MountsAway() []string
}

// Conn is the connection of a chunkserver or a mount. Values are equal if they are the same connection.
type Conn interface {
	// Start sends a request and decodes the answer into reply. done runs once, on any goroutine.
	Start(m, reply wire.Message, done func(error))
	// Ends returns the IP addresses of the master's end and of the other one; the zero Addr where there is none.
	Ends() (local, remote netip.Addr)
	// Features is what the peer can be asked for.
	Features() wire.Features
	// Err is nil while the connection lives.
	Err() error
	Close()
}

// Waiter is a request that can wait for chunkservers.
type Waiter interface {
	// Retry resumes the request.
	Retry()
	// Patience returns when the request stops waiting for chunkservers. The first call starts that time.
	Patience() time.Time
}

// Change is a Waiter that is about to log an operation.
type Change interface {
	Waiter
	// Session is the session that asks, or 0.
	Session() uint64
	// Abort ends the waiting change with an error.
	Abort(err error)
	// MarkPolled notes that the chunkservers are polled for this change, and reports whether that happened before.
	MarkPolled() (before bool)
}

// Counter is a metric.
type Counter interface{ Inc() }

// Config has the settings of a Manager. Those without a comment are described at master.Config.
type Config struct {
	Dir             string
	LazySync        bool // entries are committed before they are on disk
	RepairDelay     time.Duration
	RepairPerServer int
	RepairChunkSize uint32
	BalanceSettle   time.Duration
	StripeDelay     time.Duration
	StripeMin       uint32
	MinCopies       int
	ServerWait      time.Duration
	Beat            time.Duration
	OrderLimit      time.Duration
	TopologyFile    string
	ReadText        func(name string) (string, error)
	Log             *slog.Logger

	Start  time.Time    // of the master: the origin of the times in Host.Waits
	Signer *wire.Signer // of chunk tokens

	// VoterHost returns the address at which other voters reach this host, if it is known. nil: there are no others.
	VoterHost func() netip.Addr
	// Probe checks the path to a chunkserver's data port. It blocks, on a goroutine of its own. nil: nothing is probed.
	Probe func(wire.Replica) (wire.FaultKind, error)
	// StaleReaders reports whether mounts may still read bytes that no file counts, through a removed snapshot. A trim
	// would give them zeros. nil: never.
	StaleReaders func() bool

	Clones, Recoveries, LeaseFailures Counter
}

// term is what all parts of a Manager share.
type term struct {
	host  Host
	cfg   *Config
	log   *slog.Logger
	begun time.Time
	leads bool

	rollback *Rollback // which every part obeys

	ended bool // the Manager has a successor: what was under way is dropped
}

// nanos is the time as the pure packages count it.
func (t *term) nanos() int64 { return int64(t.host.Now().Sub(t.cfg.Start)) }

// attr returns the attributes of an inode; zeros if it does not exist.
func (t *term) attr(ino inode.Ino) inode.Attr {
	a, _ := t.host.State().Attr(ino)
	return a
}

// policy is what applies to the chunks of a file in a state; the zero Class if the file does not exist.
func (t *term) policy(ino inode.Ino, in class.State) class.Class {
	if c := state.ClassesOf(t.host.State()).Of(ino); c != nil {
		return c.Policy(in)
	}
	return class.Class{}
}

// writeQuorum is the fewest copies with which an existing chunk of a file is written. It may have just left the state
// write, or be in the archive.
func (t *term) writeQuorum(ino inode.Ino) int {
	now := t.policy(ino, state.ClassesOf(t.host.State()).StateOf(ino))
	return now.Quorum(t.policy(ino, class.Write).Quorum(t.cfg.MinCopies))
}

// patient reports whether w may wait any longer.
func (t *term) patient(w Waiter) bool { return !t.host.Now().After(w.Patience()) }

// resume returns a callback that retries a waiting change, or aborts it with the callback's error.
func resume(c Change) func(error) {
	return func(err error) {
		if err != nil {
			c.Abort(err)
			return
		}
		c.Retry()
	}
}
