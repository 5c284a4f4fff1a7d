package master

import (
	"math"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/helm"
	"github.com/varvefs/varve/master/internal/relay"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Manual is a master that nothing drives but its caller, who is alone: there is no
// goroutine, no port and no file. Whatever its loop would wake up for is a call, and one
// turn of the loop. Its connections are link.Manuals. A simulation decides in which order.
type Manual struct{ l *loop }

// NewManual makes a master that is driven by hand. Its changelog, which the caller drives, too,
// is delivered from the first entry on: there are no images. hangUp closes all connections.
func NewManual(cfg Config, log *journal.Manual, now func() time.Time, after func(time.Duration, func()), hangUp func()) (*Manual, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	l := &loop{
		cfg: cfg, in: newInbox(), log: log.Log, st: state.New(0), met: newMeters(cfg.Metrics), slog: cfg.Log, hangUp: hangUp,
		clock: clock{hand: &hand{now, after}}, helm: helm.New(log.LeasedIn), images: &images{active: true}, // none is begun
	}
	l.now = l.time()
	l.begun, l.ticked = l.now, l.now
	l.load.Start(l.now)
	l.relay = relay.New(relayHost{host{l}}, cfg.Log)
	l.confine = newConfineManager(l)
	l.clear()
	l.chunks = newChunkManager(l)
	return &Manual{l}, nil
}

// Handler serves connections of a role.
func (m *Manual) Handler(r wire.Role) link.Handler {
	switch r {
	case wire.RoleChunkd:
		return &gate{in: m.l.in, role: chunkservers}
	case wire.RoleAdmin:
		return &gate{in: m.l.in, role: tools}
	}
	return &gate{in: m.l.in, role: mounts, vetted: true} // to vet would be to wait for the loop
}

func (m *Manual) turn(do func()) error {
	m.l.wakeUp()
	do()
	m.l.finish()
	m.l.exit.background.Wait() // a long answer is made beside the loop: it must not depend on how fast
	return m.l.exit.err
}

// Committed takes what the changelog has committed.
func (m *Manual) Committed(list []journal.Committed) error {
	return m.turn(func() { m.l.committed(list) })
}

// Leadership takes news about who leads.
func (m *Manual) Leadership(news journal.Leadership) error {
	return m.turn(func() { m.l.leadership(news) })
}

// Waiting tells whether somebody has asked for a turn.
func (m *Manual) Waiting() bool { return len(m.l.in.wake) > 0 || m.l.idle.due() != nil }

// Serve takes what has arrived, or else a step of idle work.
func (m *Manual) Serve() error {
	if len(m.l.in.wake) == 0 && m.l.idle.due() != nil {
		return m.turn(m.l.stepIdle)
	}
	<-m.l.in.wake
	return m.turn(m.l.serve)
}

// Tick is one beat of the loop's clock, TickTime after the last.
func (m *Manual) Tick() error { return m.turn(m.l.tick) }

// TickTime is the time between two Ticks.
const TickTime = tickTime

// Ready tells whether this master leads and serves.
func (m *Manual) Ready() bool { return m.l.helm.Ready() }

// Status is what this master would answer to 'varve status'.
func (m *Manual) Status() *wire.Status {
	m.l.wakeUp()
	return m.l.status()
}

// State is the tree. It is only to be read, between two turns.
func (m *Manual) State() *state.State { return m.l.st }

// Check returns an error if the master, which must be between two turns, has a lease with neither W nor a recovery.
func (m *Manual) Check() error {
	if !m.Ready() {
		return nil
	}
	return m.l.caps.Check()
}

// Presumes reports whether the master serves although mounts are missing whose leases may last.
func (m *Manual) Presumes() bool {
	return m.Ready() && m.l.grace.presumed && len(m.l.grace.missing) > 0
}

// Holding is a capability or a lock of a session.
type Holding struct {
	Ino           inode.Ino
	Rights        inode.Rights // 0: it is a lock
	ExclusiveLock bool
}

// Holdings lists the locks of a session, and the capabilities that are not being revoked.
func (m *Manual) Holdings(session uint64) (list []Holding) {
	l := m.l
	l.caps.Each(0, math.MaxUint32, func(ino inode.Ino, id uint64, _ inode.Rights) {
		if id == session && l.caps.View.Holds(ino, id) != 0 {
			list = append(list, Holding{Ino: ino, Rights: l.caps.View.Holds(ino, id)})
		}
	})
	l.locks.Each(0, math.MaxInt, func(ino inode.Ino, flock bool) {
		held, _, _ := l.locks.Of(ino, flock, math.MaxInt)
		for _, k := range held {
			if k.Owner.Session == session {
				list = append(list, Holding{Ino: ino, ExclusiveLock: k.Type == locks.Write})
			}
		}
	})
	return list
}
