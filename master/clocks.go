package master

import (
	"fmt"
	"time"
)

// clockOff is how far another host's clock may be from this one before an operator is told.
// Nothing of ours fails with it, but programs compare the times of files with that clock.
const clockOff = 5 * time.Second

// clockProblems names the hosts whose clocks differ from this one's.
func (l *loop) clockProblems(add func(format string, args ...any)) {
	name := func(who string, ahead time.Duration) {
		if text := offBy(ahead); text != "" {
			add("The clock of %s is %s that of the leading master. Set whichever is wrong: timedatectl set-ntp true.", who, text)
		}
	}
	for _, s := range l.chunks.Servers.Sorted() {
		if s.Connected {
			name("chunkserver "+s.Addr, s.ClockAhead)
		}
	}
	for _, s := range l.sortedSessions() {
		if s.state == sessionAttached {
			name(fmt.Sprintf("%s, which has the mount %s,", s.host, s.mount), s.ahead)
		}
	}
	if l.net == nil {
		return
	}
	for _, b := range l.net.Beats() {
		if !b.At.IsZero() && l.now.Sub(b.At) < silent {
			name(fmt.Sprintf("voter %d (%s)", b.ID, b.Raft), b.Ahead)
		}
	}
}

// offBy says how far a clock is off, "" if that does not matter.
func offBy(ahead time.Duration) string {
	switch d := ahead.Abs().Round(time.Second); {
	case d < clockOff:
		return ""
	case ahead > 0:
		return d.String() + " ahead of"
	default:
		return d.String() + " behind"
	}
}
