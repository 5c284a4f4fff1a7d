package reconnect

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Left returns the remaining time of the session lease, for which capabilities are valid.
func (m *Machine[K, C]) Left(now time.Duration) time.Duration {
	return time.Duration(m.Lease.Load()) - now
}

// Renew extends the session lease after the reply to a SessionOpen or Ping. The lease counts from when the request was
// sent, so it ends at the mount before it does at the master.
func (m *Machine[K, C]) Renew(sent, lease time.Duration) {
	m.Lease.Store(int64(sent + lease))
}

// Open returns the next SessionOpen, to which the owner adds what it claims.
func (m *Machine[K, C]) Open() *wire.SessionOpen {
	return &wire.SessionOpen{
		Session: m.ID.Load(), Try: m.Tries.Add(1), Root: inode.Ino(m.Root.Load()), Timeline: m.Timeline.get(),
	}
}

// Date completes a SessionOpen that is about to be sent, if the session lease has expired. wall is the clock of the
// files. It needs the owner's lock.
func (m *Machine[K, C]) Date(open *wire.SessionOpen, now time.Duration, wall int64) {
	if left := m.Left(now); m.ID.Load() != 0 && left <= 0 {
		open.Lapsed, open.LastSeq, open.LastTime = max(-left, 1), m.lastSeq, wall
		if open.Successor { // its predecessor's request IDs are below the nanoseconds since boot
			open.LastSeq = uint64(now)
		}
	}
}

// Pauses between two attempts to reach a master.
const (
	Shortest = 20 * time.Millisecond
	Longest  = 250 * time.Millisecond
	Weary    = time.Minute // time without news of any master after which the pauses grow beyond Longest
	Slowest  = time.Second // the longest pause after Weary

	steady = time.Second // a connection that lives longer was a success
)

// Pace decides when one master is dialed again. Pauses are short at first, since a lost leader is replaced quickly.
// They grow when no master has been heard of for long, so that the attempts cost little.
type Pace struct{ wait time.Duration }

// Next returns the pause after an attempt. lived is how long the connection lasted, or 0 if there was none. quiet is
// the time since any master was last reached or lost.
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

// Slow reports whether the pause has grown beyond Longest, because no master was heard of for long.
func (p *Pace) Slow() bool { return p.wait > Longest }
