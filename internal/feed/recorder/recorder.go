// Package recorder writes a feed of changes. It loads an image of a voter on its host, follows that voter's changelog
// read-only, applies the committed entries to a tree of its own, and appends what a state.Observer reports to files in
// the file system. The records depend only on the changelog, so a recorder on any voter's host can go on with a feed.
//
// 'varve changes record' calls Run, whose goroutine owns the tree and the files. A second one sends Run's progress to
// the leader, for 'varve status'; they share only recorder.progress and voter.leader.
package recorder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Program is the client.Config.Mount of recorders. Feeds leave out the files that they write, or two would record
// each other without end.
const Program = "varve changes record"

// ErrRefused is the cause of errors that only the operator can mend.
var ErrRefused = errors.New("cannot record")

// Config describes a feed. All fields must be set.
type Config struct {
	Dir  string        // of a master or metalogger on this host
	Of   string        // the directory whose changes are recorded; an absolute, clean path in the file system
	To   string        // the feed's directory; likewise, and neither Of nor above it
	Keep time.Duration // how long records are kept at least
	Log  *slog.Logger

	// Patience is how long the voter may stand still behind the leader, before the recorder leaves the feed to a standby.
	Patience time.Duration
	// Show is called with what the recorder does from now on: it records, stands by, or waits after a failure.
	Show func(state string)
}

const (
	// interval is the time between two looks at an idle changelog, and between two syncs of the feed.
	interval    = 100 * time.Millisecond
	reportEvery = time.Second
	// The pause after a failure doubles while attempts fail, since each loads an image.
	firstPause, longestPause = time.Second, time.Minute
)

type recorder struct {
	Config
	client   *client.Client
	voter    voter
	progress atomic.Pointer[wire.FeedReport]
	failure  string          // of the last attempt, until another one has written records or caught up with the leader
	lacked   feed.Checkpoint // the last one from which the voter's changelog did not go on
}

// Run records until ctx ends, and then returns nil. It waits while another recorder has the feed, and starts again after
// any error but ErrRefused and codec.ErrNewer. c must have the cluster key.
func Run(ctx context.Context, c *client.Client, cfg Config) error {
	r := &recorder{Config: cfg, client: c}
	r.voter = voter{dir: cfg.Dir, log: cfg.Log, cluster: c.Cluster(), patience: cfg.Patience}
	r.publish(wire.FeedReport{Time: time.Now().UnixNano()})
	ctx, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	defer stop()
	reporter.Go(func() { r.report(ctx) })
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := r.attempt(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, ErrRefused) || errors.Is(err, codec.ErrNewer) {
			return err
		}
		if r.failure == "" {
			pause = firstPause
		}
		p := *r.progress.Load()
		p.Standby, r.failure = false, err.Error()
		r.publish(p)
		r.Log.Error("the recorder has failed, and will start again", "err", err, "in", pause)
		r.Show("has failed: " + r.failure)
		sleep(ctx, pause)
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (r *recorder) publish(p wire.FeedReport) {
	p.Path, p.Of, p.Failure = r.To, r.Of, r.failure
	r.progress.Store(&p)
}

// report ignores errors, since attempt has asked for what the feed depends on.
func (r *recorder) report(ctx context.Context) {
	for ; ctx.Err() == nil; sleep(ctx, reportEvery) {
		_ = r.askLeader(ctx)
	}
}

// askLeader sends the progress, and notes how far the leader's changelog goes.
func (r *recorder) askLeader(ctx context.Context) error {
	args, _ := json.Marshal(r.progress.Load())
	answer, err := r.client.Ask(ctx, 0, wire.AskFeedReport, args)
	if status.CodeOf(err) == status.Unsupported {
		return errors.New("the leader is of a release that has no feeds; upgrade the masters")
	} else if err != nil {
		return err
	}
	reply := new(wire.FeedReply)
	if err = json.Unmarshal(answer, reply); err == nil {
		r.voter.leader.Store(reply)
	}
	return err
}

// attempt takes the feed and records, until something fails.
func (r *recorder) attempt(ctx context.Context) error {
	w, err := openWriter(ctx, r.client, &r.Config)
	if err != nil {
		return err
	}
	defer w.close()
	w.checkOf(ctx)
	err = w.acquire(ctx, func() {
		r.publish(wire.FeedReport{Standby: true, Time: time.Now().UnixNano()})
		r.Log.Info("another recorder has the feed; standing by", "to", r.To)
		r.Show("stands by")
	})
	isNew := errors.Is(err, feed.ErrNoFeed)
	if err == nil || isNew {
		err = r.askLeader(ctx) // only now: it may have waited for the lock across a recovery
	}
	if err != nil {
		return err
	} else if isNew {
		return r.beginAnew(ctx, w, "")
	}
	switch err = r.resume(ctx, w); {
	case errors.Is(err, errDiverged):
		w.err = nil // it has written nothing since
		return r.beginAnew(ctx, w, reasonRecovered)
	case errors.Is(err, journal.ErrCompacted) && r.lacked != w.Checkpoint: // a gap is for ever, so give the lock away once
		r.lacked = w.Checkpoint
		return fmt.Errorf("%w; unless a standby has them, the feed gets a gap", err)
	case errors.Is(err, journal.ErrCompacted):
		return r.beginAnew(ctx, w, "the changelog was pruned before the recorder had read it")
	}
	return err
}

// resume goes on behind the newest record.
func (r *recorder) resume(ctx context.Context, w *writer) error {
	k := w.Checkpoint
	r.publish(wire.FeedReport{Index: k.Index, Time: k.Time})
	r.Log.Info("resuming the feed", "to", r.To, "cursor", w.Cursor, "entry", k.Index)
	t, err := r.voter.treeAt(ctx, k)
	if err != nil {
		return err
	}
	return r.follow(ctx, t, w, k.Seq)
}

// beginAnew records from the end of the changelog on: behind a gap with this reason, or without one as a new feed.
func (r *recorder) beginAnew(ctx context.Context, w *writer, reason string) error {
	t, err := r.voter.newestTree(ctx)
	if err != nil {
		return err
	}
	if reason == "" {
		w.Cursor, w.Checkpoint = feed.Cursor{Time: t.state.Time()}, t.checkpoint(r.Of, 0)
	} else {
		r.Log.Warn("the feed has a gap", "to", r.To, "reason", reason)
		w.add(ctx, gap(feed.Cursor{Seq: w.Cursor.Seq + 1, Time: t.state.Time()}, reason))
	}
	if err := w.commit(ctx, t.checkpoint(r.Of, w.Cursor.Seq)); err != nil {
		return err
	}
	return r.follow(ctx, t, w, w.Cursor.Seq)
}

// follow records the entries behind the tree's, which give the records behind seq.
func (r *recorder) follow(ctx context.Context, t *tree, w *writer, seq uint64) error {
	r.Log.Info("recording", "of", r.Of, "to", r.To, "from", r.Dir)
	r.Show("records")
	tr := newTranslator(r.Of, w.dir, seq, func(rec *feed.Record) { w.add(ctx, rec) })
	for ctx.Err() == nil {
		more := true
		for begun := time.Now(); more && w.err == nil && time.Since(begun) < interval; {
			var err error
			if more, err = t.step(tr.apply); err != nil {
				return errors.Join(err, w.commit(ctx, t.checkpoint(r.Of, tr.seq)))
			}
		}
		// Without new records, a checkpoint is due before the image goes from which the last one could be reached.
		err := w.check(ctx)
		if err == nil && (tr.seq != w.Checkpoint.Seq || t.hasImageBehind(w.Checkpoint.Index)) {
			err = w.commit(ctx, t.checkpoint(r.Of, tr.seq))
		}
		if err != nil {
			return err
		}
		if w.Checkpoint.Seq > seq || t.index >= t.leader.Load().Index {
			r.failure = ""
		}
		if r.publish(wire.FeedReport{Index: t.index, Time: t.state.Time()}); !more {
			if err := t.wait(ctx); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
