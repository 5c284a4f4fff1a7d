// Package transfer runs the passes of an import, and its end. 'varve import run' and 'finish' call it. The lasting state
// is the mirror's, and a directory with the manifests of the last two passes. The process may be killed at any time.
//
//	transfer.go  a pass
//	prepare.go   its manifest
//	send.go      its records and bytes
//	settings.go  classes, trash times and quotas, which no record carries
//	finish.go    the last pass
//	state.go     the directory
//
// An Import belongs to one goroutine. flaws.mu and pacer.mu are never held together.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/diff"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// SnapPrefix begins the names of the snapshots that passes end with.
const SnapPrefix = "import-"

// Source is a *source.Mount.
type Source interface {
	Path() string
	Version(context.Context) (uint64, error)
	Stat(path []string) (ino metadata.Ino, ctime uint32, err error)
	Read(ctx context.Context, c *source.Chunk, piece func([]byte)) error
}

// Config describes an import.
type Config struct {
	Metadata source.Directory
	Source   Source
	Site     *pull.Site
	Dir      mirror.Dir
	State    string // a directory for this import alone

	Limit     uint64 // bytes a second; 0: none
	ReadAhead uint64 // bytes
	Anew      bool   // without the manifest of the newest snapshot, all is copied again

	// DefineClass creates a class. changed says that it had another definition in the last pass.
	DefineClass func(ctx context.Context, c manifest.Class, changed bool) error
	Planned     func(*plan.Plan) // is called before the first pass, and before the last
	Passed      func(*Result)
}

// Result is about one pass.
type Result struct {
	Time    time.Time // as of which the copy is
	Resumed bool
	Gap     bool // see manifest.Writes
	Behind  bool // the master had changes that the metadata lacks
	Took    time.Duration

	Changed, Removed uint64   // inodes and names, also by earlier attempts
	Read, Shared     uint64   // bytes, by this attempt
	Again            int      // files that were found moved or replaced when they were read
	Unreadable       []string // paths
	Writers          []string // mounts of MooseFS that could write when the pass began; none for one that was resumed
}

// Import is a Config at work.
type Import struct {
	Config
	state  *state
	target *receive.Target
	base   *pass // of the mirror's newest snapshot
	next   *pass // that has begun; may be nil
	start  delta.Position
	newest delta.UUID // of the mirror's newest snapshot, also if its state is lost

	prepared time.Time // when the last manifest was current
	behind   bool      // or it never was

	doing             atomic.Pointer[string]
	done, total, rate atomic.Uint64
}

// Open locks the state. The caller must close the import.
func Open(cfg Config) (_ *Import, err error) {
	im := &Import{Config: cfg, base: noPass()}
	im.do("starting")
	im.state, err = openState(cfg.State)
	return im, err
}

// Close is for an import that has been opened.
func (im *Import) Close() {
	im.base.close()
	im.next.close()
	im.state.close()
}

func (im *Import) do(what string) {
	im.doing.Store(&what)
	im.done.Store(0)
	im.total.Store(0)
	im.rate.Store(0)
}

// Progress may be called from any goroutine.
func (im *Import) Progress() wire.MirrorProgress {
	done := im.done.Load()
	return wire.MirrorProgress{Doing: *im.doing.Load(), Done: done, Left: max(im.total.Load(), done) - done, Rate: im.rate.Load()}
}

// attach finds the passes of a mirror.
func (im *Import) attach(ctx context.Context, t *receive.Target) error {
	m, err := t.Mirror(ctx)
	if im.target = t; err != nil {
		return err
	}
	im.do("reading the state")
	if m.Newest != nil {
		im.newest = m.Newest.UUID
		if base, err := im.state.open(m.Newest.UUID); err == nil {
			im.base = base
		} else if !im.Anew {
			return fmt.Errorf("the state of the last pass cannot be read (%w); run the command on the host and with the --state "+
				"of that pass, or copy everything again with --anew", err)
		}
	}
	if r := m.Receipt; r != nil && r.Base.UUID == im.base.Snap.UUID {
		im.next, _ = im.state.open(r.Snap.UUID) // without it the master takes that pass back
		im.start = r.Start
	}
	if im.next != nil {
		return im.state.keepOnly(im.base.Snap.UUID, im.next.Snap.UUID)
	}
	return im.state.keepOnly(im.base.Snap.UUID)
}

// Run completes the pass that was interrupted, or else makes a new one.
func (im *Import) Run(ctx context.Context, t *receive.Target) error {
	if err := im.attach(ctx, t); err != nil {
		return err
	}
	defer pull.Reporting(ctx, t, im.Progress)()
	_, err := im.pass(ctx, false)
	return err
}

// pass makes im.next the base. The last one insists on current metadata.
func (im *Import) pass(ctx context.Context, last bool) (*Result, error) {
	// If the mount has nothing of an interrupted pass, either the options are wrong or that pass is of no more use.
	began, res := time.Now(), &Result{Resumed: im.next != nil && im.checkMount(im.next) == nil}
	if !res.Resumed {
		var p *plan.Plan
		if err := im.prepare(ctx, last, func(t *metadata.Tree) {
			if res.Writers = writers(t.Mounts, nil); last || im.base.Len() == 0 {
				p = plan.Make(t, im.Source.Path())
			}
		}); err != nil {
			return nil, err
		} else if p != nil {
			im.Planned(p)
		}
	}
	im.do("comparing")
	total, err := im.count(ctx, res)
	if err == nil && !res.Resumed {
		err = im.defineClasses(ctx)
	}
	if err == nil {
		im.do("copying")
		im.total.Store(total)
		err = im.send(ctx, res)
	}
	if err != nil {
		return nil, err
	}
	im.base.close()
	im.base, im.next = im.next, nil
	im.base.sumUp(res)
	res.Time, res.Gap, res.Behind = time.Unix(int64(im.base.Time), 0), im.base.Writes.Gap, im.behind
	im.do("removing the previous pass")
	if err := errors.Join(im.state.keepOnly(im.base.Snap.UUID), im.dropSnaps(ctx, im.base.Snap.UUID)); err != nil {
		return nil, err
	}
	res.Took = time.Since(began)
	im.Passed(res)
	return res, nil
}

// count returns the bytes that are left to read.
func (im *Import) count(ctx context.Context, res *Result) (bytes uint64, err error) {
	var records uint64
	for s := range diff.Steps(im.base.forDiff(), im.next.forDiff()) {
		if s.Settings == nil && s.Op.Counts() {
			records++
		}
		switch {
		case ctx.Err() != nil:
			return 0, context.Cause(ctx)
		case s.Op == delta.Set:
			res.Changed++
		case s.Op == delta.Remove:
			res.Removed++
		case s.Op == delta.Chunk && s.Chunk != 0 && records > im.start.Records:
			bytes += uint64(manifest.Within(s.Size, s.Index))
		}
	}
	return bytes, nil
}

// dropSnaps removes the snapshots of passes but one, unless the operator holds them.
func (im *Import) dropSnaps(ctx context.Context, keep delta.UUID) error {
	snaps, err := im.Dir.Snaps(ctx)
	snaps = slices.DeleteFunc(snaps, func(s wire.SnapInfo) bool {
		return !strings.HasPrefix(s.Name, SnapPrefix) || !s.Received || s.UUID == keep || len(s.Holds) > 0
	})
	if err != nil || len(snaps) == 0 {
		return err
	}
	tool, err := im.Site.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	for _, s := range snaps {
		if err := tool.Target(im.Dir.Ino).RemoveSnaps(ctx, s.ID); err != nil && !errors.Is(err, status.Busy) {
			return err
		}
	}
	return nil
}
