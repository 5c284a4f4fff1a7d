package send

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Progress tells any goroutine how far a Job has come. The zero value is ready for use.
type Progress struct {
	done, listed, counted atomic.Uint64 // bytes of chunks; the last two by the two listings
	rate                  meter
}

// Read counts a changed chunk in full, and for the rate what travels.
func (p *Progress) Read() wire.MirrorProgress {
	done := p.done.Load()
	return wire.MirrorProgress{Done: done, Left: max(p.listed.Load(), p.counted.Load(), done) - done, Rate: p.rate.sum() / moment}
}

func (p *Progress) reset() {
	p.done.Store(0)
	p.listed.Store(0)
	p.counted.Store(0)
}

// moment is the seconds that a meter looks back.
const moment = 2

// meter is a sum of bytes that decays.
type meter struct {
	mu    sync.Mutex
	bytes float64
	time  time.Time
}

func (m *meter) add(now time.Time, n int) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if past := now.Sub(m.time); past > time.Millisecond {
		m.bytes, m.time = m.bytes*math.Exp(-past.Seconds()/moment), now
	}
	m.bytes += float64(n)
	return uint64(m.bytes)
}

func (m *meter) sum() uint64 { return m.add(time.Now(), 0) }

// silence is after how long without any answer the requests go to other chunkservers: a disk may hang. A time limit for
// each request would end those that only wait their turn.
const silence = 30 * time.Second

// watch notices that the source has stopped. A slow Sink and Limit do not count.
type watch struct {
	waiting atomic.Bool           // the deliverer, for the source
	still   atomic.Int64          // seconds for which it has, and nothing has come
	failure atomic.Pointer[error] // the last one in that time
	current atomic.Pointer[round]
}

// round is the context of requests to chunkservers.
type round struct {
	ctx context.Context
	end context.CancelFunc
}

func (w *watch) moved() {
	w.still.Store(0)
	w.failure.Store(nil)
}

func (w *watch) round() context.Context { return w.current.Load().ctx }

func (w *watch) renew(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	if old := w.current.Swap(&round{ctx, end}); old != nil {
		old.end()
	}
}

func (s *sender) watchSource() {
	for w := &s.watch; s.sleep(time.Second); {
		if !w.waiting.Load() {
			continue
		}
		switch still := time.Duration(w.still.Add(1)) * time.Second; {
		case still >= s.Patience+silence:
			why := "it does not answer"
			if err := w.failure.Load(); err != nil {
				why = printable((*err).Error())
			}
			s.fail(status.Errorf(status.Timeout, "nothing has come from the source for %v (%s); check that this host reaches "+
				"its masters and all its chunkservers", still, why))
		case still%silence == 0 && w.failure.Load() == nil:
			w.renew(s.ctx)
		}
	}
}
