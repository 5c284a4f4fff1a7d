package pull

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/wire"
)

// Find returns the last snapshot with a UUID, or nil.
func Find(snaps []wire.SnapInfo, id delta.UUID) *wire.SnapInfo {
	for i := len(snaps) - 1; i >= 0 && !id.IsZero(); i-- {
		if snaps[i].UUID == id {
			return &snaps[i]
		}
	}
	return nil
}

// Common returns the newest snapshot of the target that the source has, too, at both sites; or nil.
func Common(target, source []wire.SnapInfo) (here, there *wire.SnapInfo) {
	for i := len(target) - 1; i >= 0; i-- {
		if there = Find(source, target[i].UUID); there != nil {
			return &target[i], there
		}
	}
	return nil, nil
}

// view is what the two masters say.
type view struct {
	*wire.Mirror
	target, source []wire.SnapInfo
}

// plan has snapshots of the source.
type plan struct {
	base   *wire.SnapInfo // nil: an empty directory
	snap   *wire.SnapInfo // nil: a new one
	resume delta.Position
}

var errNoCommon = errors.New("the sites have no snapshot in common: one was set back, or the mirror's snapshots were " +
	"removed at the source. The mirror stays as it is; 'varve mirror sync DIR --anew' copies everything again")

func errSetBack(newest, common *wire.SnapInfo) error {
	return fmt.Errorf("the source does not go on from the mirror's newest snapshot, %q: a site was set back, or it was removed "+
		"there. The mirror stays as it is; promote it, or follow the source from %q with 'varve mirror sync DIR --rollback'",
		newest.Name, common.Name)
}

// mayGoBack is also true on the way back, when the newest snapshot is the held one of the directory's own files.
func (v *view) mayGoBack(o Options) bool {
	return o.Rollback || o.Anew || v.Newest == nil || !v.Newest.Received
}

func (v *view) isNewest(snap *wire.SnapInfo) bool {
	return snap != nil && v.Newest != nil && snap.UUID == v.Newest.UUID
}

func (v *view) plan(o Options) (plan, error) {
	if r := v.Receipt; r != nil && !r.Start.Delta.IsZero() {
		p := plan{Find(v.source, r.Base.UUID), Find(v.source, r.Snap.UUID), r.Start}
		if p.snap != nil && (r.Base.UUID.IsZero() || p.base != nil && !o.Anew) {
			return p, nil
		}
	}
	switch here, there := Common(v.target, v.source); {
	case o.Anew || v.Newest == nil:
		return plan{}, nil
	case here == nil:
		return plan{}, errNoCommon
	case !v.isNewest(here) && !v.mayGoBack(o):
		return plan{}, errSetBack(v.Newest, here)
	default:
		return plan{base: there}, nil
	}
}

// planClosed completes a plan for a source that is itself a mirror.
func (v *view) planClosed(p plan, o Options) (plan, error) {
	if len(v.source) == 0 {
		return p, errors.New("the source is read-only, and has no snapshot yet; see 'varve status' there")
	}
	p.snap = &v.source[len(v.source)-1]
	if old := Find(v.target, p.snap.UUID); old != nil && !v.isNewest(old) && !o.Anew {
		if p.base = p.snap; !v.mayGoBack(o) {
			return p, errSetBack(v.Newest, old)
		}
	}
	return p, nil
}

// The source keeps spares, so that a site that is set back to last night's backup still has a snapshot in common with
// the other. The first of a day is also what the rule of a target keeps longest.
const (
	keptNewest = 2
	keptDays   = 2
)

// surplus returns those of the mirror's snapshots at the source that it can do without.
func (v *view) surplus(owned []wire.SnapInfo, p plan) []wire.SnapInfo {
	keep := map[delta.UUID]bool{}
	for _, s := range []*wire.SnapInfo{p.base, p.snap} {
		if s != nil {
			keep[s.UUID] = true
		}
	}
	common := slices.DeleteFunc(slices.Clone(v.target), func(s wire.SnapInfo) bool { return Find(owned, s.UUID) == nil })
	day := func(i int) int64 { return common[i].Time / int64(24*time.Hour) }
	var seen [keptDays]bool
	for i, s := range common {
		if ago := day(len(common)-1) - day(i); ago >= 0 && ago < keptDays && !seen[ago] {
			seen[ago], keep[s.UUID] = true, true
		}
		inUse := slices.ContainsFunc(s.Holds, func(h wire.SnapHold) bool { return strings.HasPrefix(h.Name, verifyHold) })
		if inUse || i >= len(common)-keptNewest {
			keep[s.UUID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(owned), func(s wire.SnapInfo) bool { return keep[s.UUID] && Find(owned, s.UUID).ID == s.ID })
}
