package master

import (
	"maps"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/wait"
)

// A chunk that has lost a copy can be copied only while it has no lease, and a database asks for the next one at once.
// So the lease of a chunk whose writer was nudged waits until the copy is made.

const (
	copyWait  = 3 * time.Second // the longest that a writer waits for it
	copyRetry = time.Minute     // when that was not enough, it does not wait again for so long
)

// nudges are the chunks whose writers were asked to end their leases.
type nudges map[chunk.ID]*nudge

type nudge struct {
	at    time.Time
	until time.Time // the writer waits; zero: it has not asked yet
}

func (n nudges) add(now time.Time, id chunk.ID) {
	if n[id] == nil {
		n[id] = &nudge{at: now}
	}
}

func (n nudges) expire(now time.Time) {
	maps.DeleteFunc(n, func(_ chunk.ID, k *nudge) bool { return now.Sub(k.at) > copyRetry })
}

// copyFirst parks a change that would lease a chunk, and says so, while the missing copy is being made.
func (l *loop) copyFirst(c *change, id chunk.ID) bool {
	k := l.chunks.nudges[id]
	if k == nil {
		return false
	}
	if k.until.IsZero() {
		k.until = l.now.Add(copyWait)
	}
	if l.now.After(k.until) {
		return false
	}
	orders, copying := l.chunks.plan.Hasten(l.nanos(), id)
	for _, o := range orders {
		l.carryOut(o)
	}
	if !copying {
		delete(l.chunks.nudges, id)
		return false
	}
	l.waits.UntilDeadline(wait.For(wait.ServerBack), l.nanos(), func() { l.step(c) }) // until the next tick at most
	return true
}
