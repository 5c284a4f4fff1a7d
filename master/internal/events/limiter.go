package events

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Of one key burst events are logged as they come, and then one in each interval.
const (
	burst    = 10
	interval = 5 * time.Minute
)

// limiter has a token bucket for each key that has had events lately. While a bucket is empty it holds the newest event
// back, which counts those that it has replaced. So the log ends with the true state of a chunkserver that flaps.
type limiter map[key]*bucket

// bucketOf is the key under which events share tokens, and replace each other. Only those that name a state, which the
// next one ends, share it with their topic. Any other kind has its own, so that no flapping hides a loss.
func bucketOf(e *state.Event) key {
	k := keyOf(e)
	switch wire.EventKind(e.Kind) {
	case wire.EventServerLost, wire.EventServerBack, wire.EventServerForgotten,
		wire.EventDiskFailed, wire.EventDiskMissing, wire.EventDiskBack, wire.EventDiskForgotten,
		wire.EventCheckFailed, wire.EventCheckPassed, wire.EventRepairPaused, wire.EventRepairResumed,
		wire.EventMaintenanceBegun, wire.EventMaintenanceEnded,
		wire.EventDrainBegun, wire.EventDrainEnded, wire.EventDrainCancelled:
	default:
		k.topic = e.Kind
	}
	return k
}

type bucket struct {
	full time.Time // when it will have all its tokens again
	held *state.Event
}

// take takes a token, if there is one.
func (b *bucket) take(now time.Time) bool {
	debt := max(0, b.full.Sub(now)) + interval
	if debt > burst*interval {
		return false
	}
	b.full = now.Add(debt)
	return true
}

// admit returns e, or nothing if that is held back.
func (l limiter) admit(now time.Time, e state.Event) []state.Event {
	k := bucketOf(&e)
	if l[k] == nil {
		l[k] = &bucket{}
	}
	b := l[k]
	if b.held != nil {
		e.Omitted = b.held.Omitted + 1
	}
	if b.held = &e; !b.take(now) {
		return nil
	}
	return l.release(&e)
}

// release returns what is held back under the key of e, without a token.
func (l limiter) release(e *state.Event) []state.Event {
	b := l[bucketOf(e)]
	if b == nil || b.held == nil {
		return nil
	}
	held := *b.held
	b.held = nil
	return []state.Event{held}
}

// due returns the held events that have a token now, oldest first, and drops the buckets that are full.
func (l limiter) due(now time.Time) (list []state.Event) {
	for k, b := range l {
		switch {
		case b.held != nil && b.take(now):
			list = append(list, l.release(b.held)...)
		case !b.full.After(now):
			delete(l, k)
		}
	}
	slices.SortFunc(list, func(a, b state.Event) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Kind, b.Kind))
	})
	return list
}
