package health

import "time"

// Lag is how long a request waits before the Watchdog wants to hear of it.
const Lag = 50 * time.Millisecond

const (
	look       = 100 * time.Millisecond // between two looks at what waits
	stallAfter = time.Second            // one request that waits so long is reason to examine
	chronic    = 2 * time.Second        // and so are shorter waits that add up to this
)

// backoff spaces examinations that find nothing: in a cluster that is merely overloaded requests wait all the time.
type backoff struct {
	least, most time.Duration
	pause, next time.Duration
}

func (b *backoff) note(now time.Duration, found bool) {
	if found || now > b.next+b.most {
		b.pause = 0
	} else {
		b.pause = min(max(2*b.pause, b.least), b.most)
	}
	b.next = now + b.pause
}

// pace decides when waiting requests are examined. Times are since any beginning.
type pace struct {
	stalls, lags, relapses backoff
	waited                 time.Duration // for which something was waiting, less a quarter of the time since
	last                   time.Duration // of the last look
}

func newPace() pace {
	return pace{
		stalls:   backoff{least: 500 * time.Millisecond, most: 4 * time.Second},
		lags:     backoff{least: 2 * time.Second, most: 30 * time.Second},
		relapses: backoff{least: 200 * time.Millisecond, most: 2 * time.Second},
	}
}

// due takes a look at which requests were waiting, the oldest for so long. known: one of them waits for a chunkserver
// that was found sick a short while ago.
func (p *pace) due(now, longest time.Duration, known bool) bool {
	p.waited = max(0, p.waited-(now-p.last)/4) + look
	p.last = now
	return known && now >= p.relapses.next || longest >= stallAfter && now >= p.stalls.next || p.waited >= chronic && now >= p.lags.next
}

// examined notes the end of an examination.
func (p *pace) examined(now time.Duration, found bool) {
	p.waited = 0
	for _, b := range []*backoff{&p.stalls, &p.lags, &p.relapses} {
		b.note(now, found)
	}
}
