package events

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// outages has the chunkservers and disks that are away by the log, and the daemons whose checks fail.
type outages map[key]outage

type outage struct {
	kind   wire.EventKind // of the last event
	since  int64
	checks string // that fail
}

// follow takes in an event, and reports whether it says anything new. One that ends an outage gets its length as text.
func (o outages) follow(e *state.Event) (news bool) {
	k, kind := keyOf(e), wire.EventKind(e.Kind)
	was, away := o[k]
	switch kind {
	case wire.EventServerLost, wire.EventDiskFailed, wire.EventDiskMissing:
		o[k] = outage{kind: kind, since: cmp.Or(was.since, e.Time)}
		return was.kind != kind
	case wire.EventCheckFailed:
		o[k] = outage{kind, cmp.Or(was.since, e.Time), failingChecks(e.Text)}
		return was.checks != o[k].checks
	case wire.EventServerBack, wire.EventDiskBack, wire.EventCheckPassed:
		if !away { // the identity of a disk that cannot be opened may not be known
			k.about = e.Subject
			was, away = o[k]
		}
		if away {
			delete(o, k)
			e.Text = "after " + rounded(time.Duration(max(0, e.Time-was.since))).String()
		}
		return away
	case wire.EventServerForgotten, wire.EventDiskForgotten:
		delete(o, k)
	}
	return true
}

func rounded(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Second)
}
