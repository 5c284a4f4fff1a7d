package transfer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/diff"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/refresh"
	"github.com/varvefs/varve/wire"
)

const (
	lastPasses = 3 // a mount's caches may hide a file from the first
	maxNamed   = 10
)

// ErrUnreadable is for a last pass with Result.Unreadable or Uncompared.
var ErrUnreadable = errors.New("MooseFS cannot read some files")

// ErrNotBegun is for a directory that is no mirror, and has no pass of this state.
var ErrNotBegun = errors.New("no import into it is under way")

// ErrEnding is for a Finish that has failed after its last pass, so that the directory may be writable already.
var ErrEnding = errors.New("ending the import")

// Ending are the options of Finish.
type Ending struct {
	Quiet          time.Duration // for how long the source must not change
	SkipUnreadable bool
	// Confirm, unless it is nil, gets the hosts that had MooseFS mounted at the passes so far. Its error ends Finish
	// before anything is done.
	Confirm func(clients []netip.Addr) error
}

// Finish makes a last pass, and then an ordinary directory of the mirror.
func (im *Import) Finish(ctx context.Context, t *receive.Target, o Ending) error {
	if err := im.attach(ctx, t); err != nil {
		return err
	}
	if o.Confirm != nil {
		if err := o.Confirm(cmp.Or(im.next, im.base).Clients); err != nil {
			return err
		}
	}
	stopReporting := pull.Reporting(ctx, t, im.Progress)
	err := im.lastPass(ctx, o)
	if stopReporting(); err != nil {
		return err
	}
	im.do("making the directory writable")
	if err = t.Promote(ctx, 0); err == nil {
		err = im.Complete(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrEnding, err)
	}
	return nil
}

// lastPass lists every directory, so it does not rely on the changelog for names and attributes. For bytes it does,
// unless lines have been missing.
func (im *Import) lastPass(ctx context.Context, o Ending) (err error) {
	switch {
	case im.Compare || im.next == nil && im.base.compared > 0: // the latter was interrupted
		err = im.compareAnew(ctx)
	case im.next != nil:
		_, err = im.pass(ctx, refresh.Touched, false)
	}
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		res, err := im.pass(ctx, refresh.Listings, true)
		if err != nil {
			return err
		}
		im.do("watching for changes")
		sleepUntil(ctx, im.prepared.Add(o.Quiet))
		switch err := im.checkQuiet(ctx); {
		case err != nil:
			return err
		case len(res.Unreadable)+len(res.Uncompared) > 0 && !o.SkipUnreadable:
			return ErrUnreadable
		case !im.base.proven():
			if err := im.compare(ctx); err != nil {
				return err
			}
			try = 0
		case res.Again == 0:
			return im.base.add(final, 0, 0)
		case try == lastPasses:
			return fmt.Errorf("the mount does not show %d files as the metadata has them; mount it again", res.Again)
		}
	}
}

// checkQuiet fails if the directory has changed since the last pass. Mostly the changelog alone shows that it has not.
func (im *Import) checkQuiet(ctx context.Context) error {
	live, err := im.Source.Version(ctx)
	if err != nil {
		return err
	}
	quiet := len(im.base.Locked) == 0
	log := im.Metadata.Log(im.base.Version, func(l metadata.Line) {
		if ino, _, mtime, ctime := l.Times(); ctime == 0 {
			touch := l.Touch()
			quiet = quiet && touch.Empty() && l.Overwritten() == 0
		} else if i, has := im.base.Find(ino); has {
			quiet = quiet && im.base.Entry(i).Mtime == mtime && im.base.Entry(i).Ctime == ctime
		}
	})
	if err := log.Await(ctx, live, longPatience); err != nil {
		return err
	} else if log.Version() < live {
		return im.errBehind(log.Version(), live, "the master")
	} else if quiet {
		return nil
	}
	var mounts metadata.Mounts
	if err := im.prepare(ctx, refresh.Listings, true, func(v view) { mounts = v.Mounts }); err != nil {
		return err
	}
	changing, gap := im.changes(mounts), im.next.Writes.Gap
	im.next.close()
	im.next = nil
	if err := im.state.keepOnly(im.base.Snap.UUID); err != nil {
		return err
	}
	switch {
	case changing != nil:
		return changing
	case gap:
		return errors.New("the changelog lacks lines since the last pass, or has some that are not known; run the command again")
	}
	return nil
}

// ChangingError says who still changes the source.
type ChangingError struct {
	Count    int      // of changes
	Paths    []string // some of them
	Mounts   []string // that have one of them open; if there are none, all that may write
	HaveOpen bool
	Locked   bool // a mount was writing when the last pass began, or had died at that
}

func (e *ChangingError) Error() string {
	who := "these mounts may write"
	if e.HaveOpen {
		who = "these mounts have them open"
	}
	var wait string
	if e.Locked {
		wait = ". A mount that has died while it wrote counts as a writer for up to three minutes"
	}
	return fmt.Sprintf("MooseFS still changes, as in %s; changes in all: %d\n%s: %s\nstop their programs or make the exports "+
		"read-only, and run the command again%s", strings.Join(e.Paths, ", "), e.Count, who, strings.Join(e.Mounts, ", "), wait)
}

// changes returns nil if im.next equals the base.
func (im *Import) changes(t metadata.Mounts) *ChangingError {
	e, openers := &ChangingError{Locked: len(im.base.Locked) > 0}, map[uint32]bool{}
	old, next := diff.Pass{Manifest: im.base.Manifest, Flaws: diff.NoFlaws{}, Unload: im.base.unload}, im.next.forDiff()
	note := func(p *pass, i manifest.Index) {
		if e.Count++; len(e.Paths) < maxNamed {
			if text := fmt.Sprintf("%q (user %d)", p.pathOf(i), p.Entry(i).Uid); !slices.Contains(e.Paths, text) {
				e.Paths = append(e.Paths, text)
			}
		}
		for _, id := range t.OpenBy(p.Entry(i).Ino) {
			openers[id] = openers[id] || p.Entry(i).Kind == metadata.File
		}
	}
	written := false // the file of the next Set
	for s := range diff.Steps(old, next) {
		switch s.Op {
		case delta.Remove:
			note(im.base, s.Entry)
		case delta.Link:
			note(im.next, s.Entry)
		case delta.Chunk, delta.Share, delta.Truncate:
			written = true
		case delta.Set:
			if written || !im.wasOnlyRead(s.Entry) {
				note(im.next, s.Entry)
			}
			written = false
		}
	}
	for _, p := range []*pass{im.base, im.next} {
		for dir := range p.Quotas {
			if i, _ := p.Find(dir); im.next.Quotas[dir] != im.base.Quotas[dir] {
				note(p, i)
			}
		}
	}
	if e.Count == 0 {
		return nil
	}
	e.Mounts = writers(t, openers)
	if e.HaveOpen = len(e.Mounts) > 0; !e.HaveOpen {
		e.Mounts = writers(t, nil)
	}
	return e
}

// wasOnlyRead reports whether an entry of im.next has the attributes of the base, but for its access time.
func (im *Import) wasOnlyRead(i manifest.Index) bool {
	now := im.next.Entry(i)
	j, found := im.base.Find(now.Ino)
	if !found {
		return false
	}
	was := im.base.Entry(j)
	sameClass := im.next.Classes[now.Class].Name == im.base.Classes[was.Class].Name
	if now.Atime, now.Class = was.Atime, was.Class; !now.Kind.HasClass() { // only an image has these for it
		sameClass, now.TrashHours = true, was.TrashHours
	}
	return sameClass && now.Attr == was.Attr && now.Rdev == was.Rdev && bytes.Equal(now.Target, was.Target) && bytes.Equal(now.Xattrs, was.Xattrs)
}

// writers names the mounts that may write, also those that are away: the changelog does not show each return.
// among limits them, unless it is nil.
func writers(t metadata.Mounts, among map[uint32]bool) (names []string) {
	for _, id := range slices.Sorted(maps.Keys(t.Sessions)) {
		if s := t.Sessions[id]; !s.ReadOnly && (among == nil || among[id]) {
			names = append(names, fmt.Sprintf("%v %q", s.Addr(), s.MountPoint))
		}
	}
	if n := len(names); n > maxNamed {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", n-maxNamed))
	}
	return names
}

// Complete does what follows the promotion, also after a Finish that was interrupted there.
func (im *Import) Complete(ctx context.Context) error {
	snaps, err := im.Dir.Snaps(ctx)
	if err != nil {
		return err
	}
	var last *wire.SnapInfo
	for i, s := range snaps {
		if s.Received && IsOwn(s.Name) {
			last = &snaps[i]
		}
	}
	if last == nil {
		return ErrNotBegun
	}
	if im.base.Len() == 0 {
		base, err := im.state.open(last.UUID)
		if err != nil {
			return ErrNotBegun
		}
		im.base = base
	}
	if !im.base.isFinal {
		return fmt.Errorf("the directory was made writable without a last pass, so it lacks what MooseFS has changed since %s, "+
			"and the quotas; import into a new directory, or copy the rest with rsync", time.Unix(int64(im.base.Time), 0).Format(time.DateTime))
	}
	im.do("setting the quotas")
	tool, err := im.Site.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	if err := im.setQuotas(ctx, tool); err != nil {
		return err
	}
	if err := dropLastSnap(ctx, im.Site, im.Dir, last.ID); err != nil {
		return err
	}
	return im.state.keepOnly()
}
