// Package seed is a run that a seed determines: a time of its own, events in the order of
// that time, chance, a trace, and an end that comes early when something is wrong. The
// worlds of test/sim and test/sim/data are made of it. Everything happens in one goroutine.
package seed

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"runtime/debug"
	"strings"
	"time"
)

// Nanos is a time of the run, which no host in it knows, or a span of it.
type Nanos int64

// Units.
const (
	Us = Nanos(time.Microsecond)
	Ms = Nanos(time.Millisecond)
)

func (t Nanos) String() string { return fmt.Sprintf("%.6f", float64(t)/1e9) }

// Run is one run. Its user embeds it.
type Run struct {
	Seed uint64
	Rng  *mathrand.Rand
	Now  Nanos
	Calm bool // no more faults
	Log  *slog.Logger

	queue   events
	seq     uint64
	trace   io.Writer
	current *fiber // that runs; nil: none
	spare   []*carrier
	idle    int // events since the time has moved
	sum     uint64
}

// Failure is something that must not be.
type Failure struct {
	Seed uint64
	At   time.Duration
	What string
}

func (f *Failure) Error() string { return fmt.Sprintf("seed %d at %v: %s", f.Seed, f.At, f.What) }

// Play makes a run of a seed and plays it. The error is a *Failure. trace may be nil.
func Play(seed uint64, trace io.Writer, play func(*Run)) (r *Run, err error) {
	defer func(r io.Reader) { cryptorand.Reader = r }(cryptorand.Reader)
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	cryptorand.Reader = mathrand.NewChaCha8(key) // raft draws its timeouts from there, the journal its numbers
	r = &Run{Seed: seed, Rng: mathrand.New(mathrand.NewPCG(seed, 7)), Now: 1, trace: trace}
	r.Log = slog.New(&recorder{r: r})
	defer func() {
		for _, c := range r.spare {
			c.stop()
		}
		switch p := recover().(type) {
		case nil:
		case *Failure:
			err = p
		default:
			err = &Failure{seed, time.Duration(r.Now), fmt.Sprintf("panic: %v\n%s", p, debug.Stack())}
		}
	}()
	play(r)
	return r, nil
}

// Failf ends the run.
func (r *Run) Failf(format string, args ...any) {
	panic(&Failure{r.Seed, time.Duration(r.Now), fmt.Sprintf(format, args...)})
}

// Tracing tells whether anybody reads what Notef writes.
func (r *Run) Tracing() bool { return r.trace != nil }

// Notef writes a line of the trace.
func (r *Run) Notef(format string, args ...any) {
	if r.trace != nil {
		fmt.Fprintf(r.trace, "%s %s\n", r.Now, fmt.Sprintf(format, args...))
	}
}

// Mix takes something that happened into the sum, by which two runs are compared.
func (r *Run) Mix(n uint64) { r.sum = (r.sum ^ n) * 0x9e3779b97f4a7c15 }

// Sum is over all that has happened.
func (r *Run) Sum() uint64 { return r.sum }

// After has do happen later.
func (r *Run) After(d Nanos, do func()) { r.schedule(d, nil, do) }

func (r *Run) schedule(d Nanos, life *Life, do func()) {
	r.seq++
	r.queue.push(event{r.Now + max(d, 0), r.seq, life, do})
}

// Between draws a span.
func (r *Run) Between(lo, hi Nanos) Nanos { return lo + Nanos(r.Rng.Int64N(int64(hi-lo)+1)) }

// One draws one chance of n.
func (r *Run) One(n int) bool { return r.Rng.IntN(n) == 0 }

// Rare spans are mostly short and sometimes not.
func (r *Run) Rare(typical Nanos) Nanos {
	switch {
	case r.Calm || !r.One(60):
		return r.Between(1, typical)
	case r.One(5):
		return r.Between(typical, 3000*typical)
	}
	return r.Between(typical, 200*typical)
}

// Pass lets time pass; check runs after each event and may be nil.
func (r *Run) Pass(d Nanos, check func()) {
	for end := r.Now + d; len(r.queue) > 0 && r.queue[0].at <= end; {
		e := r.queue.pop()
		if r.idle++; e.at != r.Now {
			r.idle = 0
		} else if r.idle > spin {
			r.Failf("%d events have happened without any time", spin)
		}
		r.Now = e.at
		r.Mix(uint64(e.at))
		switch l := e.life; {
		case l != nil && l.dead:
		case l != nil && l.stopped > r.Now:
			l.After(l.stopped-r.Now, e.do)
		default:
			e.do()
		}
		if check != nil {
			check()
		}
	}
}

// spin is how many events at one moment are taken for processes that wake each other for ever.
const spin = 100_000

// recorder is a slog.Handler that writes into the trace.
type recorder struct {
	r    *Run
	attr string
}

func (h *recorder) Enabled(context.Context, slog.Level) bool { return h.r.trace != nil }

func (h *recorder) Handle(_ context.Context, rec slog.Record) error {
	var b strings.Builder
	rec.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&b, " %s=%v", a.Key, a.Value)
		return true
	})
	h.r.Notef("%s%s%s", h.attr, rec.Message, b.String())
	return nil
}

func (h *recorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	n := *h
	for _, a := range attrs {
		n.attr += a.Value.String() + ": "
	}
	return &n
}

func (h *recorder) WithGroup(string) slog.Handler { return h }

// Hash is of bytes.
func Hash(b []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(b)
	return h.Sum64()
}
