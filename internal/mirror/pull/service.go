package pull

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	pollEvery = time.Second
	turnTime  = time.Minute // then a round makes way for one that waits
	maxStalls = 4

	checkEvery         = 10 * time.Minute // between rounds, for lost chunks and a source that was moved
	maxBackoff         = time.Minute
	verifyBackoff      = 10 * time.Minute
	unreadablePatience = time.Hour // a chunkserver may come back
	maxLogged          = 100       // differences of a verification
)

// service is what the workers of a process share.
type service struct {
	*Site
	running   sync.WaitGroup
	turns     turns
	verifying atomic.Bool
}

// Serve works on each mirror with a source while no other process does, until ctx ends.
func (s *Site) Serve(ctx context.Context, log *slog.Logger) error {
	all := &service{Site: s, turns: turns{taken: make(chan struct{}, 1)}}
	defer all.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	workers := map[inode.Ino]context.CancelFunc{}
	for more := true; more; more = sleep(ctx, pollEvery) {
		list, err := receive.List(ctx, s.Client)
		if err != nil && ctx.Err() == nil {
			return err // the client itself waits for a master that is away
		}
		wanted := map[inode.Ino]bool{}
		for i := range list {
			m := &list[i]
			if wanted[m.Ino] = m.Source != ""; wanted[m.Ino] && workers[m.Ino] == nil {
				workers[m.Ino] = all.start(ctx, m.Ino, log.With("mirror", m.Path))
			}
		}
		for ino, stop := range workers {
			if !wanted[ino] {
				stop()
				delete(workers, ino)
			}
		}
	}
	return nil
}

// worker has one mirror.
type worker struct {
	*service
	log *slog.Logger
	schedule
	nextCheck     time.Time
	moved         string // see wire.MirrorProgress
	verifyFailure atomic.Pointer[failure]
}

type failure struct {
	text string
	time time.Time
}

func (s *service) start(ctx context.Context, ino inode.Ino, log *slog.Logger) (stop context.CancelFunc) {
	ctx, stop = context.WithCancel(ctx)
	w := &worker{service: s, log: log}
	w.verifyFailure.Store(&failure{})
	s.running.Go(func() {
		var refusal string
		for more := true; more; more = sleep(ctx, pollEvery) {
			t, err := receive.Claim(ctx, mirror.Dir{Client: s.Client, Ino: ino}, false)
			if err == nil {
				log.Info("this process works on the mirror")
				refusal, err = "", w.serve(ctx, t)
			}
			if ctx.Err() == nil && err.Error() != refusal {
				refusal = err.Error()
				log.Info("this process stands by", "why", cmp.Or(status.DetailOf(err), refusal))
			}
		}
	})
	return stop
}

// serve returns why the claim has ended.
func (w *worker) serve(ctx context.Context, t *receive.Target) error {
	defer func() {
		ctx, cancel := Cleanup(ctx)
		defer cancel()
		_ = t.Release(ctx) // another process may have it
	}()
	w.schedule, w.nextCheck = schedule{last: time.Now()}, time.Time{}
	for {
		m, err := w.poll(ctx, t, wire.MirrorProgress{})
		if err == nil && m.Source != w.settings.Source { // the operator may have accepted a move
			w.nextCheck = time.Time{}
		}
		switch {
		case err != nil:
			return err
		case w.due(m, time.Now()):
			w.round(ctx, t, m)
		case time.Now().After(w.nextCheck):
			w.check(ctx, t)
		default:
			sleep(ctx, pollEvery)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// poll reports, also if nothing has changed: the leader may be new. It starts a verification that is due.
func (w *worker) poll(ctx context.Context, t *receive.Target, p wire.MirrorProgress) (*wire.Mirror, error) {
	m, err := t.Mirror(ctx)
	if err != nil {
		return nil, err
	}
	if last := w.verifyFailure.Load(); verifyDue(m, w.Client.Now()) {
		if p.Failure = last.text; time.Since(last.time) > verifyBackoff && w.verifying.CompareAndSwap(false, true) {
			w.running.Go(func() { w.verify(ctx, m) })
		}
	}
	p.Failure, p.Moved = cmp.Or(w.failure, p.Failure), w.moved
	return m, t.Report(ctx, p)
}

// round runs one, unless the settings change, the claim ends, or another mirror's turn comes.
func (w *worker) round(ctx context.Context, t *receive.Target, before *wire.Mirror) {
	r := &Round{Site: w.Site, Target: t, Options: Options{GiveUp: w.giveUp}, turns: &w.turns}
	work, interrupt := context.WithCancel(ctx)
	defer interrupt()
	stop := repeat(work, pollEvery, func(context.Context) { // it owns the schedule meanwhile
		since := r.sending.Load()
		switch m, err := w.poll(ctx, t, r.Progress()); {
		case err != nil || m.MirrorSettings != before.MirrorSettings:
			interrupt()
		case since != nil && advanced(before.Receipt, m.Receipt):
			if w.failure, w.backoff = "", 0; time.Since(*since) > turnTime && w.turns.waiting.Load() > 0 {
				interrupt()
			}
		case since != nil && time.Since(*since) > 4*turnTime<<w.stalls && w.turns.waiting.Load() > 0:
			w.stalls, w.failure = min(w.stalls+1, maxStalls), "it has not advanced in its turn; raise its --limit, or check its link"
			interrupt()
		}
	})
	begin := time.Now()
	res, err := r.Run(work)
	stop()
	if w.checked(r); res.Snap != nil {
		w.log.Info("a snapshot has arrived", "name", res.Snap.Name, "records", res.Records, "bytes", res.Bytes,
			"travelled", res.Packed, "took", time.Since(begin).Round(time.Millisecond))
	}
	for _, f := range res.Lost {
		w.log.Warn("the source cannot read a file; the mirror goes on without it", "path", f.Path, "why", f.Why)
	}
	switch {
	case err == nil:
		w.succeeded(begin, res.Resumed)
	case work.Err() == nil:
		if err.Error() != w.failure {
			w.log.Warn("a round has failed, and will be tried again", "err", err)
		}
		w.failed(err, time.Now())
	}
}

// check runs between rounds. A source that fails is left for the next round to report.
func (w *worker) check(ctx context.Context, t *receive.Target) {
	r := &Round{Site: w.Site, Target: t, turns: &w.turns}
	stop := repeat(ctx, pollEvery, func(ctx context.Context) { _, _ = w.poll(ctx, t, r.Progress()) }) // serve meets the same error
	if err := r.Check(ctx); err != nil && ctx.Err() == nil {
		w.log.Warn("a search for lost chunks has failed, and will be tried again", "err", err)
	}
	stop()
	w.checked(r)
}

// checked takes the outcome of a check. The next one follows at once for as long as chunks arrive.
func (w *worker) checked(r *Round) {
	if r.checked {
		w.moved = r.Moved
	}
	if w.nextCheck = time.Now().Add(checkEvery); r.Healed.Chunks > 0 {
		w.nextCheck = time.Time{}
		w.log.Info("lost chunks have come from the source", "chunks", r.Healed.Chunks, "left", len(r.Healed.Left))
	} else if err := r.Healed.Err(); err != nil {
		w.log.Warn("lost chunks are left", "chunks", len(r.Healed.Left), "err", err)
	}
}

// turns let one round of a process transfer at a time, which bounds its memory.
type turns struct {
	taken   chan struct{}
	waiting atomic.Int32
}

func (t *turns) take(ctx context.Context) error {
	t.waiting.Add(1)
	defer t.waiting.Add(-1)
	select {
	case t.taken <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t *turns) leave() { <-t.taken }

// advanced reports whether the next round would begin at a later position than this one.
func advanced(before, now *wire.Receipt) bool {
	if now == nil || now.Start.Records == 0 {
		return false
	}
	return before == nil || before.Start.Delta != now.Start.Delta || before.Start.Records < now.Start.Records
}

func (w *worker) verify(ctx context.Context, m *wire.Mirror) {
	defer w.verifying.Store(false)
	defer sleep(ctx, pollEvery) // a poll may have the mirror without the outcome
	w.verifyFailure.Store(&failure{})
	w.log.Info("a verification begins", "sample", m.Sample)
	logged := 0
	v, err := w.Verify(ctx, m, verify.Options{Sample: m.Sample, Limit: m.Limit}, func(d verify.Difference) {
		if logged++; logged <= maxLogged {
			w.log.Error("the sites differ", "path", d.Path, "what", d.What)
		}
	})
	if err == nil {
		w.log.Info("verified", "snapshot", v.Snap, "inodes", v.Inodes, "bytes", v.Bytes, "differences", v.Differences)
		err = receive.Verified(ctx, mirror.Dir{Client: w.Client, Ino: m.Ino}, unrefuted(v, m.Verified))
	}
	if err != nil && ctx.Err() == nil {
		w.log.Warn("a verification has failed, and will be tried again", "err", err)
		w.verifyFailure.Store(&failure{"verification: " + err.Error(), time.Now()})
	}
}

// unrefuted keeps the differences of the last verification if the next has only read another sample.
func unrefuted(v wire.Verification, last *wire.Verification) wire.Verification {
	if last != nil && v.Differences == 0 && v.Sample < 1 {
		v.Differences, v.First = last.Differences, last.First
	}
	return v
}

// verifyDue takes the master's time, which may have gone back.
func verifyDue(m *wire.Mirror, now time.Time) bool {
	last := m.Since
	if m.Verified != nil {
		last = m.Verified.Time
	}
	return m.VerifyEvery != 0 && m.Newest != nil && now.Sub(time.Unix(0, last)).Abs() >= seconds(m.VerifyEvery)
}

// schedule says when the next round of a mirror is due. Its times are monotonic.
type schedule struct {
	settings   wire.MirrorSettings
	last       time.Time // when the last round that succeeded began, or the claim
	notBefore  time.Time
	backoff    time.Duration
	failure    string
	unreadable time.Time // since when rounds have failed for that
	giveUp     bool
	hurried    bool // the next round does not wait for its time
	stalls     uint // rounds that had to make way before they had advanced; the next gets twice the time
}

func (s *schedule) due(m *wire.Mirror, now time.Time) bool {
	if s.settings != m.MirrorSettings {
		s.settings, s.notBefore = m.MirrorSettings, now
	}
	unfinished := s.failure != "" || m.Receipt != nil || m.Newest == nil || !m.Newest.Received
	return !now.Before(s.notBefore) && (unfinished || m.Age >= int64(m.Every) || now.Sub(s.last) >= seconds(m.Every))
}

func (s *schedule) succeeded(begin time.Time, resumed bool) {
	// A fresh snapshot follows a resumed one at once. But no source can displace older ones by failing again and again.
	if *s = (schedule{settings: s.settings, last: begin, hurried: resumed && !s.hurried}); !s.hurried {
		s.notBefore = begin.Add(seconds(s.settings.Every)) // what a closed source has may be old
	}
}

func (s *schedule) failed(err error, now time.Time) {
	if file, ok := errors.AsType[*send.UnreadableError](err); ok {
		if s.unreadable.IsZero() || s.failure == "" { // the last such file has been read after all
			s.unreadable = now
		}
		s.giveUp = file.Final || now.Sub(s.unreadable) >= unreadablePatience
	}
	s.backoff = min(max(2*s.backoff, pollEvery), maxBackoff)
	s.failure, s.notBefore = err.Error(), now.Add(s.backoff)
}
