package health

import "time"

// Lag is how long a request must have waited before it is passed to Watchdog.Waits.
const Lag = 50 * time.Millisecond

const (
	look       = 100 * time.Millisecond // how often the Watchdog looks at the waiting requests
	stallAfter = time.Second            // one request that waits this long starts an examination
	chronic    = 2 * time.Second        // shorter waits that add up to this start an examination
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

// pace decides when waiting requests are examined. Times count from an arbitrary origin.
type pace struct {
	stalls, lags, relapses backoff
	waited                 time.Duration // total time with waiting requests, minus a quarter of the elapsed time
	last                   time.Duration // of the last look
}

func newPace() pace {
	return pace{
		stalls:   backoff{least: 500 * time.Millisecond, most: 4 * time.Second},
		lags:     backoff{least: 2 * time.Second, most: 30 * time.Second},
		relapses: backoff{least: 200 * time.Millisecond, most: 2 * time.Second},
	}
}

// due records a look at the waiting requests, the oldest of which has waited for longest, and reports whether to
// examine their chunkservers now. known: one of these was recently found unhealthy.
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
