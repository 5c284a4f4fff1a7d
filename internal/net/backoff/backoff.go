// Package backoff keeps reconnecting peers from overloading a master with handshakes. If a handshake is given up
// after a fixed time and repeated at once, enough peers keep each other from ever completing one.
//
// A mount's session and a chunkserver own one Handshakes for each master. It has no lock.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
)

const (
	slow         = time.Second // a handshake that fails sooner is no sign of load
	firstPause   = time.Second
	longestPause = 30 * time.Second
	mostStretch  = 4 // the time limit grows to at most this multiple

	triesPerLease = 4 // the fewest attempts per lease period while AtStake returns a lease
	urgentLeases  = 6 // a master keeps the locks of a silent mount for this many lease periods
	pauseStep     = 100 * time.Millisecond
)

// Handshakes paces the attempts to connect to one master. It adds no delay while the master is dead, unreachable or
// quick. The zero value is ready, for one goroutine at a time.
type Handshakes struct {
	// AtStake (may be nil) returns the session's lease while the peer could lose something by staying away, and else 0.
	AtStake func() time.Duration

	urgent time.Time     // since when pauses have been cut short because of AtStake
	extra  time.Duration // added to the time limit of the next handshake
	pause  time.Duration // upper bound of the pause before the next attempt
}

// Dial is link.Dial with a time limit. After a handshake that has timed out, the next one gets more time: waiting in
// the master's queue costs the master nothing, and a master that was only stopped answers as soon as it runs. After a
// handshake that the master has broken off, the next one follows a random pause, whose bound doubles.
func (b *Handshakes) Dial(ctx context.Context, addr string, limit time.Duration, cfg link.Config, h link.Handler) (
	conn *link.Conn, err error) {
	err = b.attempt(ctx, limit, func(ctx context.Context, connected func()) (err error) {
		cfg.HandshakeTimeout, cfg.Connected = mostStretch*limit, connected
		conn, err = link.Dial(ctx, "tcp", addr, cfg, h)
		return err
	})
	return conn, err
}

func (b *Handshakes) attempt(ctx context.Context, limit time.Duration, dial func(context.Context, func()) error) error {
	b.rest(ctx)
	ctx, cancel := context.WithTimeout(ctx, limit+b.extra)
	defer cancel()
	inTime := func() bool { return true }
	if b.extra > 0 { // the extra time is for the handshake, not for the TCP connection
		inTime = time.AfterFunc(limit, cancel).Stop
		defer inTime()
	}
	var connected time.Time
	err := dial(ctx, func() {
		if inTime() {
			connected = time.Now()
		}
	})
	switch {
	case err == nil || connected.IsZero() || time.Since(connected) < slow:
		*b = Handshakes{AtStake: b.AtStake}
	case status.CodeOf(err) == status.Timeout:
		b.extra = min(2*b.extra+limit, (mostStretch-1)*limit)
	default:
		b.pause = min(max(2*b.pause, firstPause), longestPause)
	}
	return err
}

// rest sleeps for a random fraction of b.bound, which may shrink meanwhile.
func (b *Handshakes) rest(ctx context.Context) {
	began, share := time.Now(), rand.Float64()
	for b.pause > 0 && ctx.Err() == nil && time.Since(began).Seconds() < share*b.bound().Seconds() {
		select {
		case <-time.After(pauseStep):
		case <-ctx.Done():
		}
	}
}

// bound returns the longest pause before the next attempt. Peers with a lease at stake pause less. If that has not
// helped for as long as a master keeps locks, they are too many themselves, and only long pauses let any of them in.
func (b *Handshakes) bound() time.Duration {
	var lease time.Duration
	if b.AtStake != nil {
		lease = b.AtStake()
	}
	if lease == 0 || b.urgent.IsZero() {
		b.urgent = time.Now()
	}
	if time.Since(b.urgent) < urgentLeases*lease {
		return min(b.pause, lease/triesPerLease)
	}
	return b.pause
}
