// Package transfer runs the passes of an import, and its end. 'varve import run' and 'finish' call it. The lasting state
// is the mirror's, and a directory with the manifests of the last two passes. The process may be killed at any time.
//
//	transfer.go  a pass
//	prepare.go   its manifest
//	cache.go     the check of the chunks that MooseFS's mount remembers
//	send.go      its records and bytes
//	settings.go  classes, trash times and quotas, which no record carries
//	compare.go   the check of all bytes
//	finish.go    the last pass
//	clear.go     the removal of the copy
//	state.go     the directory
//
// An Import belongs to one goroutine. flaws.mu and pacer.mu are never held together.
package transfer

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/diff"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// snapPrefix begins the names of the snapshots that passes end with.
const snapPrefix = "import-"

// ownName allows for the number that a mirror adds to a name that is taken.
var ownName = regexp.MustCompile(`^` + snapPrefix + `(\d{8}-\d{6}|empty)(\.\d+)?$`)

// IsOwn reports whether an import gives a snapshot that name. Users begin theirs with the same word.
func IsOwn(snapshot string) bool { return ownName.MatchString(snapshot) }

// Source is a *source.Mount.
type Source interface {
	refresh.Master
	Path() string
	Session() (uint32, error)
	Top(*metadata.Tree) (metadata.Ino, error)
	Hides(name string) bool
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
	Anew      bool   // without the manifest of the newest snapshot, the copy is removed and made again
	Restart   bool   // an interrupted pass is dropped
	Compare   bool   // all inodes are asked for, and all bytes are compared

	// DefineClass creates a class. changed says that it had another definition in the last pass.
	DefineClass func(ctx context.Context, c manifest.Class, changed bool) error
	Planned     func(*plan.Plan) // is called before the first pass, and before the last
	Passed      func(*Result)
	Writers     func(mounts []string)             // that can still write; is called before the last pass copies anything
	Comparing   func()                            // is called before all bytes are compared
	Compared    func(bytes uint64, differing int) // chunks
}

// Result is about one pass.
type Result struct {
	Time    time.Time // as of which the copy is
	Resumed bool
	Gap     bool // see manifest.Writes
	Proven  bool // else Finish will compare all bytes
	Behind  bool // the master had changes that the metadata lacks
	Took    time.Duration

	Changed, Removed uint64   // inodes and names, also by earlier attempts
	Read, Shared     uint64   // bytes, by this attempt
	Again            int      // files that were found moved or replaced when they were read
	Unreadable       []string // paths of the files that were left empty
	Uncompared       []string // of those that keep an earlier copy of chunks which MooseFS cannot read for a comparison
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

	prepared  time.Time // when the last manifest was current
	behind    bool      // or it never was
	announced bool      // the plan of the last pass
	named     []string  // the writers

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
		if isEmpty(m.Newest.Name) {
			im.base.Snap = delta.Snap{UUID: m.Newest.UUID, Name: m.Newest.Name}
		} else if base, err := im.state.open(m.Newest.UUID); err == nil {
			im.base = base
		} else if !im.Anew {
			return fmt.Errorf("the state of the last pass cannot be read (%w); run the command on the host and with the --state "+
				"of that pass, or give --anew, which removes the copy and makes it again", err)
		}
	}
	if r := m.Receipt; r != nil && r.Base.UUID == im.base.Snap.UUID && !im.Restart {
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
	if im.Compare {
		if err := im.compareAnew(ctx); err != nil {
			return err
		}
	}
	_, err := im.pass(ctx, refresh.Touched, false)
	return err
}

// begin makes im.next. The last pass insists on current metadata.
func (im *Import) begin(ctx context.Context, depth refresh.Depth, last bool) error {
	var p *plan.Plan
	var mounts []string
	err := im.prepare(ctx, depth, last, func(v view) {
		if mounts = writers(v.Mounts, nil); last && !im.announced || im.base.Len() == 0 {
			p = plan.Make(v.Tree, v.top, im.Source.Path())
		}
	})
	if err != nil {
		return err
	}
	if p != nil {
		im.Planned(p)
	}
	if last && len(mounts) > 0 && !slices.Equal(mounts, im.named) {
		im.Writers(mounts)
		im.named = mounts
	}
	if im.announced = im.announced || last; im.newest.IsZero() || !im.base.Snap.UUID.IsZero() {
		return nil
	}
	im.do("removing the old copy") // whose state is lost
	im.base.Snap, err = empty(ctx, im.Site, im.Dir, im.target, im.newest)
	return err
}

// pass makes im.next the base.
func (im *Import) pass(ctx context.Context, depth refresh.Depth, last bool) (*Result, error) {
	// If the mount has nothing of an interrupted pass, either the options are wrong or that pass is of no more use.
	began, res := time.Now(), &Result{Resumed: im.next != nil && im.checkMount(im.next) == nil}
	if !res.Resumed {
		if err := im.begin(ctx, depth, last); err != nil {
			return nil, err
		}
	} else if _, err := im.Source.Version(ctx); err != nil {
		return nil, err
	} else if err := im.checkSession(im.next); err != nil {
		return nil, err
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
	if res.Uncompared, err = im.retry(ctx); err != nil {
		return nil, err
	}
	im.base.sumUp(res)
	res.Time, res.Gap, res.Behind = time.Unix(int64(im.base.Time), 0), im.base.Writes.Gap, im.behind
	res.Proven = im.base.proven()
	im.do("removing the previous pass")
	if err := errors.Join(im.state.keepOnly(im.base.Snap.UUID), dropSnaps(ctx, im.Site, im.Dir, im.base.Snap.UUID)); err != nil {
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
func dropSnaps(ctx context.Context, site *pull.Site, dir mirror.Dir, keep delta.UUID) error {
	snaps, err := dir.Snaps(ctx)
	snaps = slices.DeleteFunc(snaps, func(s wire.SnapInfo) bool {
		return !IsOwn(s.Name) || !s.Received || s.UUID == keep || len(s.Holds) > 0
	})
	if err != nil || len(snaps) == 0 {
		return err
	}
	tool, err := site.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	for _, s := range snaps {
		if err := tool.Target(dir.Ino).RemoveSnaps(ctx, s.ID); err != nil && !errors.Is(err, status.Busy) {
			return err
		}
	}
	return nil
}
