// Package send reads the delta of two snapshots from a cluster, and gives it to a delta.Sink. Package pull and
// 'varve send' call it. It trusts no answer to be well-formed or short.
//
// Records pass four goroutines, in order:
//
//	list     gets them from the master, and has their chunks located (list.go)
//	start    makes the first request for each chunk. That brings a few extents, and says where there are more
//	spread   makes the requests for those, to several chunks of a file in turn (both in ahead.go)
//	deliver  calls the Sink (deliver.go)
//
// Each request has a goroutine, which tries until it knows the outcome (fetch.go). The first three stages take memory
// from a budget each, in the order in which deliver gives it back, so nothing waits in a circle. All locks are leaves.
package send

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Job says what to send.
type Job struct {
	Dir      mirror.Dir
	Base     *wire.SnapInfo // nil: an empty directory
	Snap     wire.SnapInfo
	Resume   delta.Position // is ignored if it is of another delta
	Again    []string       // paths in Base of files that are to be sent whole; they stay lost also without GiveUp
	Limit    uint64         // bytes a second; 0: none
	GiveUp   bool           // an unreadable file is a delta.Lose; else an *UnreadableError
	Shares   bool           // the Sink takes delta.Share
	Progress *Progress      // may be nil

	Patience   time.Duration // with a chunkserver that is away; 0: a minute
	Checkpoint int           // the most records from one to the next, about; 0: 4096
}

// Result is what one call has passed to its Sink, also if it has failed.
type Result struct {
	Lost    []LostFile
	Records uint64
	Bytes   uint64 // of data
	Packed  uint64 // the same, as they have travelled
}

// LostFile is a file that the source cannot read.
type LostFile struct{ Path, Why string }

// UnreadableError ends a Job without GiveUp.
type UnreadableError struct {
	LostFile
	Final bool // no chunkserver or disk is away that could bring the file back
}

func (e *UnreadableError) Error() string {
	return fmt.Sprintf("%q cannot be read at the source: %s; see 'varve status' there", e.Path, e.Why)
}

// Unwrap gives the error its code.
func (*UnreadableError) Unwrap() error { return status.IO }

const (
	defaultPatience   = time.Minute
	defaultCheckpoint = 4096
	lookups           = 64      // of paths at a time
	queueLength       = 1 << 14 // between two stages
)

// sender is one pass over a listing.
type sender struct {
	Job
	ctx     context.Context
	fail    context.CancelCauseFunc
	wg      sync.WaitGroup
	listing wire.ListDelta
	dryRun  bool
	conns   *conns
	lost    *lostFiles
	watch   watch

	listed, first, rest budget
	recent              meter       // of the bytes that were delivered
	mismatched          atomic.Bool // a wire.VerifyStripe is under way
}

// Send returns when the Sink has ended, or with an error if nothing has come for Patience and half a minute.
func Send(ctx context.Context, job Job, sink delta.Sink) (Result, error) {
	job.Patience, job.Checkpoint = cmp.Or(job.Patience, defaultPatience), cmp.Or(job.Checkpoint, defaultCheckpoint)
	base := cmp.Or(job.Base, &wire.SnapInfo{})
	again, err := job.findAgain(ctx)
	if err != nil {
		return Result{}, err
	}
	sum := sha256.Sum256(fmt.Appendln(nil, job.Dir.Client.Cluster(), base.ID, base.UUID, job.Snap.ID, job.Snap.UUID, again))
	if id := delta.UUID(sum[:]); job.Resume.Delta != id {
		job.Resume = delta.Position{Delta: id}
	}
	s := &sender{Job: job, conns: newConns(ctx, job.Dir.Client), lost: &lostFiles{}}
	defer s.conns.close()
	s.listing = wire.ListDelta{Root: job.Dir.Ino, From: base.ID, To: job.Snap.ID, Again: again, Shares: job.Shares}
	if err := s.tryAgain(ctx); err != nil {
		return Result{}, err
	}
	sink = delta.Checked(sink)
	if err := sink.Begin(delta.Header{Base: snapOf(base), Snap: snapOf(&job.Snap), Start: job.Resume}); err != nil {
		return Result{}, err
	}
	return s.run(ctx, sink)
}

func snapOf(s *wire.SnapInfo) delta.Snap { return delta.Snap{UUID: s.UUID, Name: s.Name, Time: s.Time} }

// findAgain returns wire.ListDelta.Again.
func (j *Job) findAgain(ctx context.Context) ([]uint32, error) {
	if j.Base == nil {
		return nil, nil
	}
	slots, errs := make([]uint32, len(j.Again)), make([]error, len(j.Again))
	for first := 0; first < len(slots); first += lookups {
		var wg sync.WaitGroup
		for i := first; i < min(first+lookups, len(slots)); i++ {
			wg.Go(func() { slots[i], errs[i] = j.Find(ctx, j.Again[i]) })
		}
		wg.Wait()
		if err := cmp.Or(errs...); err != nil {
			return nil, err
		}
	}
	slices.Sort(slots)
	return slices.DeleteFunc(slices.Compact(slots), func(slot uint32) bool { return slot == 0 }), nil
}

// Find returns the slot of a regular file in the base, or 0 if that has none at the path.
func (j *Job) Find(ctx context.Context, path string) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, j.Patience+silence)
	defer cancel()
	ino, kind := j.Dir.Ino.In(j.Base.ID), inode.Dir
	for name := range strings.SplitSeq(strings.Trim(path, "/"), "/") {
		n, err := j.Dir.Client.Lookup(ctx, ino, name)
		if errors.Is(err, status.NotFound) || err == nil && n.Attr.Ino == 0 {
			return 0, nil
		} else if err != nil {
			return 0, fmt.Errorf("looking for %q at the source: %w", path, err)
		}
		ino, kind = n.Attr.Ino, n.Attr.Kind
	}
	if kind != inode.File {
		return 0, nil
	}
	return uint32(ino), nil
}

// tryAgain has the files of Again read at the source, so that nothing travels of one that is still unreadable. The
// delta from a snapshot to itself lists just those.
func (s *sender) tryAgain(ctx context.Context) error {
	if len(s.listing.Again) == 0 {
		return nil
	}
	dry := &sender{Job: s.Job, listing: s.listing, dryRun: true, conns: s.conns, lost: s.lost}
	dry.listing.From, dry.Resume, dry.Progress = s.Snap.ID, delta.Position{}, nil
	dry.GiveUp, dry.Shares = true, false
	_, err := dry.run(ctx, discard{})
	return err
}

func (s *sender) run(ctx context.Context, sink delta.Sink) (Result, error) {
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer s.wg.Wait()
	defer s.fail(nil)
	s.watch.renew(s.ctx)
	s.setBudgets()
	if s.Progress == nil {
		s.Progress = new(Progress)
	} else {
		s.Progress.reset()
		s.wg.Go(s.count)
	}
	listed, started, steps := make(chan *item, queueLength), make(chan *item, queueLength), make(chan step, queueLength)
	s.wg.Go(func() { s.list(listed) })
	s.wg.Go(func() { s.start(listed, started) })
	s.wg.Go(func() { s.spread(started, steps) })
	d := &deliverer{sender: s, sink: sink, at: s.Resume, checked: time.Now(), told: map[delta.ID]bool{}}
	s.wg.Go(s.watchSource)
	err := d.deliver(steps)
	return d.result, err
}

func (s *sender) file(id delta.ID) inode.Ino { return inode.Ino(id).In(s.listing.To) }

// put passes v to the next stage, unless the sender ends.
func put[T any](ctx context.Context, next chan<- T, v T) {
	select {
	case next <- v:
	case <-ctx.Done():
	}
}

// sleep reports whether the sender goes on.
func (s *sender) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
	}
	return s.ctx.Err() == nil
}

func malformed(what string) error {
	return status.Errorf(status.BadMessage, "the source has sent %s", what)
}

// lostFiles are those that have been given up, with the reasons.
type lostFiles struct {
	mu  sync.Mutex
	all map[delta.ID]LostFile
}

func (l *lostFiles) get(id delta.ID) (LostFile, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, ok := l.all[id]
	return f, ok
}

func (l *lostFiles) add(id delta.ID, f LostFile) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[delta.ID]LostFile{}
	}
	l.all[id] = f
}

type discard struct{}

func (discard) Begin(delta.Header) error        { return nil }
func (discard) Record(delta.Record) error       { return nil }
func (discard) Extent(delta.Extent) error       { return nil }
func (discard) Checkpoint(delta.Position) error { return nil }
func (discard) End(uint64) error                { return nil }
