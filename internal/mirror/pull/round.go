package pull

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/send"
	"github.com/varvefs/varve/wire"
)

// RollbackHold is on the snapshot that a mirror has shown before it was told to go back.
const RollbackHold = "before-rollback"

// Options say what a round may do that loses something.
type Options struct {
	Rollback bool // go on from the newest common snapshot, though the mirror has a newer one
	Anew     bool // copy everything
	GiveUp   bool // do without the files that the source cannot read
}

// Result is what a round has done.
type Result struct {
	send.Result
	Snap    *wire.SnapInfo // that has arrived; nil: the source is closed, and has nothing new
	Held    *wire.SnapInfo // from which the mirror has gone back, if it has
	Resumed bool           // another round should follow: an earlier one has taken the snapshot, or this site has given up files
}

// Round brings one snapshot to a mirror.
type Round struct {
	Options
	Site   *Site
	Target *receive.Target

	Healed Healed // by the last round, but its Chunks are those of all
	Moved  string // see wire.MirrorProgress

	checked  bool // Moved is known
	healing  atomic.Bool
	turns    *turns // nil: it is alone in its process
	waiting  atomic.Bool
	sending  atomic.Pointer[time.Time] // since when
	progress send.Progress
}

// Progress may be called from any goroutine.
func (r *Round) Progress() wire.MirrorProgress {
	if r.waiting.Load() {
		return wire.MirrorProgress{Doing: "waiting for another mirror"}
	}
	if r.healing.Load() {
		return wire.MirrorProgress{Doing: "fetching lost chunks"}
	}
	if r.sending.Load() == nil {
		return wire.MirrorProgress{Doing: "asking the source"}
	}
	p := r.progress.Read()
	p.Doing = "receiving"
	return p
}

// Sync runs rounds until the mirror has what the source has now, and tells the master how they go.
func (r *Round) Sync(ctx context.Context, arrived func(Result)) error {
	defer Reporting(ctx, r.Target, r.Progress)()
	for {
		res, err := r.Run(ctx)
		if err == nil || res.Snap != nil {
			arrived(res)
		}
		if err != nil {
			return err
		}
		if r.Anew = false; !res.Resumed {
			break
		}
	}
	// The new snapshot may have chunks that were lost before it was common, or no longer have those that are left.
	for healed := -1; healed != r.Healed.Chunks && r.Healed.Chunks+len(r.Healed.Left) > 0; {
		healed = r.Healed.Chunks
		if err := r.Check(ctx); err != nil {
			return err
		}
	}
	return r.Healed.Err()
}

// Check is the part of a round that takes no snapshot.
func (r *Round) Check(ctx context.Context) error {
	m, err := r.Target.Mirror(ctx)
	if err != nil {
		return err
	}
	source, err := r.Site.Connect(ctx, m.Credential)
	if err != nil {
		return err
	}
	defer source.Close()
	return r.check(ctx, source, m)
}

// check notices that the source was moved, and heals for one turn, so that much damage does not hold up the changes.
func (r *Round) check(ctx context.Context, source *Source, m *wire.Mirror) error {
	path, err := source.Path(ctx)
	if err != nil || !m.Upgraded {
		return err
	}
	switch r.Moved, r.checked = "", true; {
	case path == "" || WithPath(m.Source, path) == m.Source:
	case WithPath(m.Source, "") != m.Source:
		r.Moved = path
	default: // the first round that learns it
		if m, err = r.Target.Mirror(ctx); err == nil { // the operator may just have changed a setting
			m.Source = WithPath(m.Source, path)
			err = receive.Set(ctx, mirror.Dir{Client: r.Site.Client, Ino: m.Ino}, m.MirrorSettings)
		}
		if err != nil {
			return err
		}
	}
	r.healing.Store(true)
	defer r.healing.Store(false)
	before := r.Healed.Chunks
	r.Healed, err = r.Site.Heal(ctx, m.Ino, source, HealOptions{Limit: m.Limit, Time: turnTime, turns: r.turns})
	r.Healed.Chunks += before
	return err
}

// Reporting tells the master the progress of a receiver, until stop is called.
func Reporting(ctx context.Context, t *receive.Target, progress func() wire.MirrorProgress) (stop func()) {
	return repeat(ctx, pollEvery, func(ctx context.Context) { _ = t.Report(ctx, progress()) }) // the receiver fails, too
}

// Run runs one round. A snapshot may have arrived although it fails.
func (r *Round) Run(ctx context.Context) (res Result, err error) {
	m, err := r.Target.Mirror(ctx)
	if err != nil {
		return res, err
	}
	source, err := r.Site.Connect(ctx, m.Credential)
	if err != nil {
		return res, err
	}
	defer source.Close()
	if err := r.check(ctx, source, m); err != nil {
		return res, err
	}
	v, err := r.look(ctx, source)
	if err != nil {
		return res, err
	}
	p, err := r.prepare(ctx, source, v)
	if err != nil || v.isNewest(p.base) && v.isNewest(p.snap) && len(v.Lost) == 0 {
		return res, err
	}
	if res, err = r.transfer(ctx, source, v, p); err != nil {
		return res, err
	}
	if v, err = r.look(ctx, source); err == nil {
		err = source.Drop(ctx, v.surplus(source.owned(v.source), p))
	}
	if err != nil {
		err = fmt.Errorf("letting go of older snapshots: %w", err)
	}
	return res, err
}

// look proves the claim after it has asked the source. So no snapshot that it lists is that of a later claimant.
func (r *Round) look(ctx context.Context, source *Source) (_ *view, err error) {
	var v view
	if v.source, err = source.Snaps(ctx); err != nil {
		return nil, err
	}
	if v.Mirror, err = r.Target.Mirror(ctx); err != nil {
		return nil, err
	}
	v.target, err = mirror.Dir{Client: r.Site.Client, Ino: v.Ino}.Snaps(ctx)
	return &v, err
}

// prepare chooses two snapshots, and holds them.
func (r *Round) prepare(ctx context.Context, source *Source, v *view) (plan, error) {
	p, err := v.plan(r.Options)
	if err == nil {
		err = source.Drop(ctx, v.surplus(source.owned(v.source), p)) // those of failed rounds
	}
	if err == nil && p.snap == nil {
		p.snap, err = source.take(ctx)
	}
	if err == nil && p.snap == nil {
		if v.source, err = source.Snaps(ctx); err == nil { // it may just have been closed
			p, err = v.planClosed(p, r.Options)
		}
	}
	if err == nil {
		err = source.Hold(ctx, p.base)
	}
	if err == nil {
		err = source.Hold(ctx, p.snap)
	}
	return p, err
}

func (r *Round) transfer(ctx context.Context, source *Source, v *view, p plan) (res Result, err error) {
	if r.turns != nil {
		r.waiting.Store(true)
		if err := r.turns.take(ctx); err != nil {
			return res, err
		}
		defer r.turns.leave()
		r.waiting.Store(false)
	}
	job := send.Job{
		Dir: source.Dir, Base: p.base, Snap: *p.snap, Resume: p.resume, Limit: v.Limit, GiveUp: r.GiveUp, Progress: &r.progress,
		Shares: v.Upgraded,
	}
	if v.isNewest(p.base) {
		job.Again = v.Lost
	} else if v.Newest != nil && v.Newest.Received {
		res.Held = v.Newest
		if err := r.Site.Hold(ctx, v.Ino, wire.SnapHoldArgs{ID: v.Newest.ID, Hold: wire.SnapHold{Name: RollbackHold}}); err != nil {
			return res, err
		}
	}
	var base inode.SnapID
	if here := Find(v.target, cmp.Or(p.base, &wire.SnapInfo{}).UUID); here != nil {
		base = here.ID
	}
	receiver := r.Target.Receiver(ctx, receive.Options{
		Name:     r.Site.Client.Now().UTC().Format(wire.SnapTimeName),
		Age:      max(0, source.Client.Now().Sub(time.Unix(0, p.snap.Time))), // both by the source's clock
		Rollback: true,                                                       // the plan has judged that
		Missing:  r.Healed.missing(base),
	})
	defer receiver.Close()
	r.sending.Store(new(time.Now()))
	defer r.sending.Store(nil)
	if res.Result, err = send.Send(ctx, job, receiver); err == nil {
		res.Snap, res.Resumed = receiver.Snap(), !p.resume.Delta.IsZero() || receiver.GaveUp()
	}
	return res, err
}
