package reconnect

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Left is how long capabilities are still good.
func (m *Machine[K, C]) Left(now time.Duration) time.Duration {
	return time.Duration(m.Lease.Load()) - now
}

// Renew takes the answer to a SessionOpen or Ping. The lease counts from when the request was sent, so it ends
// here before it does at the master.
func (m *Machine[K, C]) Renew(sent, lease time.Duration) {
	m.Lease.Store(int64(sent + lease))
}

// Open returns the next SessionOpen, to which the owner adds what it claims.
func (m *Machine[K, C]) Open() *wire.SessionOpen {
	return &wire.SessionOpen{
		Session: m.ID.Load(), Try: m.Tries.Add(1), Root: inode.Ino(m.Root.Load()), Timeline: m.Timeline.get(),
	}
}

// Lapsed is SessionOpen.Lapsed at the moment of sending.
func (m *Machine[K, C]) Lapsed(now time.Duration) time.Duration {
	if left := m.Left(now); m.ID.Load() != 0 && left <= 0 {
		return max(-left, 1)
	}
	return 0
}

// Pauses between two attempts to reach a master.
const (
	Shortest = 20 * time.Millisecond
	Longest  = 250 * time.Millisecond
	Weary    = time.Minute // without news of any master, after which they grow
	Slowest  = time.Second // to this

	steady = time.Second // a connection that lives longer was a success
)

// Pace says when one master is dialed again. Attempts follow each other closely at first: a master that was lost is
// replaced in a moment. After a long time in which no master was heard of they may cost next to nothing.
type Pace struct{ wait time.Duration }

// Next is the pause after an attempt. The connection lived for so long, 0 if there was none, and no master was reached
// or lost for quiet.
func (p *Pace) Next(lived, quiet time.Duration) time.Duration {
	switch {
	case p.wait == 0, lived > steady:
		p.wait = Shortest
	case quiet > Weary:
		p.wait = min(2*p.wait, Slowest)
	default:
		p.wait = min(2*p.wait, Longest)
	}
	return p.wait
}

// Slow reports whether the pause is one of those after a long time.
func (p *Pace) Slow() bool { return p.wait > Longest }
