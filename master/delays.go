package master

import (
	"slices"
	"time"
)

// A mount whose host stalls passes each stall on to the mounts that change what it has cached. No single wait is long, so
// status names the mount when there are several.

const (
	delayLeast  = 2 * time.Second // a revocation that takes longer delays others
	delayWindow = 2 * time.Minute
	delaysNamed = 3 // in that time
)

// delays are those that one session has caused.
type delays struct {
	began   []time.Time // within delayWindow
	ongoing bool
}

// countDelays runs in each tick. To give W back may well take long, so that counts only while the mount misses its pings.
func (s *session) countDelays(l *loop, silent time.Duration) {
	d := &s.delays
	delays, flushes := l.caps.Delays(s.id, l.nanos()-int64(delayLeast))
	if delays && !d.ongoing && (!flushes || silent > max(delayLeast, l.cfg.SessionLease/3)) {
		d.began, d.ongoing = append(d.began, l.now), true
	}
	d.ongoing = d.ongoing && delays
	d.began = slices.DeleteFunc(d.began, func(at time.Time) bool { return l.now.Sub(at) > delayWindow })
}

// repeated is how many there have been lately; 0: too few to name the mount.
func (d *delays) repeated() int {
	if len(d.began) < delaysNamed {
		return 0
	}
	return len(d.began)
}
