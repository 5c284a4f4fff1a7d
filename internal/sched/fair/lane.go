package fair

import "time"

const (
	// lightFor is how long after its last request a light flow is expected again.
	lightFor = 10 * time.Second
	// heavyFrom is how many requests of a flow, running and queued, show that it is not light.
	heavyFrom = 8
)

// Lane starts the requests for one device, up to Places at a time. While all places are taken, flows get the freed ones
// in turn.
//
// Turns alone do not help at a hard disk: it sorts what it has been given, so a request waits for about half of all that
// run. A deep queue gives it half as many seeks again in a second, though. So the queue is kept shallow only for the
// sake of a light flow, one that waits for a small request before it makes the next.
type Lane[Flow comparable, Item any] struct {
	Places int
	// Shallow replaces Places for flows that have a request running, while another flow is light (makes one small
	// request at a time). 0: the device is too quick for that to matter.
	Shallow int

	queue   Queue[Flow, Item]
	running int
	byFlow  map[Flow]int  // running requests, if Shallow is set
	light   [2]mark[Flow] // the latest two light flows, so that any flow can find one other than itself
}

// mark says until when a flow counts as light.
type mark[Flow comparable] struct {
	flow  Flow
	until time.Duration
}

// Add reports whether a request starts now. Otherwise Next returns it later. now matters only if Shallow is set.
func (l *Lane[Flow, Item]) Add(flow Flow, item Item, small bool, now time.Duration) bool {
	queued := l.queue.Len(flow)
	if l.Shallow > 0 {
		l.classify(flow, queued+l.byFlow[flow], small, now)
	}
	if queued > 0 || l.running >= l.Places || !l.admits(flow, now) {
		l.queue.Push(flow, item)
		return false
	}
	l.count(flow, 1)
	return true
}

// classify updates whether a flow counts as light, at a new request. others is its running and queued requests.
func (l *Lane[Flow, Item]) classify(flow Flow, others int, small bool, now time.Duration) {
	switch {
	case others == 0 && small:
		if l.light[0].flow != flow && l.light[0].until > now {
			l.light[1] = l.light[0]
		}
		l.light[0] = mark[Flow]{flow, now + lightFor}
	case others >= heavyFrom:
		for i := range l.light {
			if l.light[i].flow == flow {
				l.light[i] = mark[Flow]{}
			}
		}
	}
}

// admits reports whether a flow may take a free place.
func (l *Lane[Flow, Item]) admits(flow Flow, now time.Duration) bool {
	if l.Shallow == 0 || l.running < l.Shallow || l.byFlow[flow] == 0 {
		return true
	}
	for _, m := range l.light {
		if m.until > now && m.flow != flow {
			return false
		}
	}
	return true
}

func (l *Lane[Flow, Item]) count(flow Flow, n int) {
	if l.running += n; l.Shallow == 0 {
		return
	}
	if l.byFlow == nil {
		l.byFlow = map[Flow]int{}
	}
	if l.byFlow[flow] += n; l.byFlow[flow] == 0 {
		delete(l.byFlow, flow)
	}
}

// Queued reports whether a request waits.
func (l *Lane[Flow, Item]) Queued() bool { return !l.queue.Empty() }

// Done ends a request. The caller then calls Next until it returns false.
func (l *Lane[Flow, Item]) Done(flow Flow) { l.count(flow, -1) }

// Next returns a queued request that starts now.
func (l *Lane[Flow, Item]) Next(now time.Duration) (flow Flow, item Item, ok bool) {
	if l.running >= l.Places {
		return flow, item, false
	}
	if flow, item, ok = l.queue.Pop(func(f Flow) bool { return l.admits(f, now) }); ok {
		l.count(flow, 1)
	}
	return flow, item, ok
}
