package backoff

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/status"
)

const limit = 3 * time.Second

type handshake struct {
	ctx       context.Context
	age, work time.Duration
	done      chan error
}

// serve is a model of link.Server: up to 256 handshakes share the processor. Each has 5 s, or 1 s while others wait.
func serve(ctx context.Context, queue <-chan *handshake, cost time.Duration) {
	const step = 50 * time.Millisecond
	var active []*handshake
	for ; ctx.Err() == nil; time.Sleep(step) {
		for len(active) < 256 && len(queue) > 0 {
			active = append(active, <-queue)
		}
		share := step / time.Duration(max(len(active), 1))
		active = slices.DeleteFunc(active, func(h *handshake) bool {
			switch h.age, h.work = h.age+step, h.work+share; {
			case h.work >= cost:
				h.done <- nil
			case h.age > 5*time.Second || h.age > time.Second+step && len(queue) > 0:
				h.done <- status.Closed
			default:
				return h.ctx.Err() != nil
			}
			return true
		})
	}
}

// storm returns how many peers have connected within some time.
func storm(t *testing.T, peers int, cost, within time.Duration, paced bool) int {
	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	var server, clients sync.WaitGroup
	defer server.Wait()
	defer cancel()
	queue := make(chan *handshake, 100*peers)
	server.Go(func() { serve(ctx, queue, cost) })
	dial := func(ctx context.Context, connected func()) error {
		connected()
		h := &handshake{ctx: ctx, done: make(chan error, 1)}
		queue <- h
		select {
		case err := <-h.done:
			return err
		case <-ctx.Done():
			return status.Timeout
		}
	}
	var back atomic.Int32
	for range peers {
		clients.Go(func() {
			for b := new(Handshakes); ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
				if b.attempt(ctx, limit, dial) == nil {
					back.Add(1)
					return
				} else if !paced {
					*b = Handshakes{}
				}
			}
		})
	}
	clients.Wait()
	t.Logf("%d peers at %v, paced %v: %d are back after %v", peers, cost, paced, back.Load(), time.Since(began))
	return int(back.Load())
}

func TestStormOfHandshakesEnds(t *testing.T) {
	for peers, cost := range map[int]time.Duration{200: 50, 450: 30, 1000: 10} {
		synctest.Test(t, func(t *testing.T) {
			if storm(t, peers, cost*time.Millisecond, time.Minute, false) > peers/2 {
				t.Error("the model does not collapse without pacing")
			}
			if storm(t, peers, cost*time.Millisecond, 9*time.Minute, true) != peers {
				t.Error("some peers are not back")
			}
		})
	}
}

// A master that is stopped always has an attempt in its queue, and one whose host is gone gets no more time.
func TestAbsentMasterCausesNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Handshakes
		for i, want := range []time.Duration{limit, 2 * limit, 4 * limit, 4 * limit, limit, limit} {
			began := time.Now()
			_ = b.attempt(t.Context(), limit, func(ctx context.Context, connected func()) error {
				if i < 4 {
					connected()
				}
				<-ctx.Done()
				return status.Timeout
			})
			if took := time.Since(began); took != want {
				t.Errorf("attempt %d took %v, want %v", i, took, want)
			}
		}
	})
}

// A mount with something at stake never pauses for more than a quarter of its lease, also if that begins in a pause.
func TestPauseStaysWithinTheLease(t *testing.T) {
	const lease = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		lost := time.Now().Add(5 * time.Minute)
		b := Handshakes{AtStake: func() time.Duration {
			if time.Now().Before(lost) {
				return 0
			}
			return lease
		}}
		for time.Since(lost) < (urgentLeases-1)*lease {
			began := time.Now()
			_ = b.attempt(t.Context(), limit, func(_ context.Context, connected func()) error {
				if pause := min(time.Since(began), time.Since(lost)); pause > lease/4 {
					t.Errorf("it paused for %v", pause)
				}
				connected()
				time.Sleep(slow)
				return status.Closed
			})
		}
		if time.Sleep(lease); b.bound() != longestPause {
			t.Error("a storm of such mounts would never end")
		}
	})
}
