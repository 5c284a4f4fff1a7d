package pull

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/wire"
)

// A verification holds its snapshot at the target. Rounds on any host see that, and keep it at the source.
const (
	verifyHold     = "verify-" // and a random number
	verifyHoldTime = 3 * time.Hour
)

const maxFirst = 900 // bytes of wire.Verification.First

// Verify compares the newest common snapshot of a mirror, which has its Credential. It needs no claim. Files that the
// mirror is known to lack are no differences.
func (s *Site) Verify(ctx context.Context, m *wire.Mirror, o verify.Options, found func(verify.Difference)) (v wire.Verification, err error) {
	source, err := s.Connect(ctx, m.Credential)
	if err != nil {
		return v, err
	}
	defer source.Close()
	dir := mirror.Dir{Client: s.Client, Ino: m.Ino}
	ours, errHere := dir.Snaps(ctx)
	theirs, errThere := source.Snaps(ctx)
	if err := errors.Join(errHere, errThere); err != nil {
		return v, err
	}
	here, there := Common(ours, theirs)
	if here == nil {
		return v, errors.New("the sites have no snapshot in common; run 'varve mirror sync' first")
	}
	release, err := s.keep(ctx, m, here)
	if err != nil {
		return v, err
	}
	defer release()
	o.Seed = rand.Uint64()
	from, to := source.Dir, dir
	from.Ino, to.Ino = from.Ino.In(there.ID), to.Ino.In(here.ID)
	var count uint64
	var first string
	v, err = verify.Compare(ctx, from, to, o, func(d verify.Difference) {
		if here.Lost == 0 || !slices.Contains(m.Lost, d.Path) {
			count, first = count+1, cmp.Or(first, d.Path+": "+d.What)
			found(d)
		}
	})
	if v.Snap = here.Name; count != v.Differences {
		v.Differences, v.First = count, first[:min(len(first), maxFirst)]
	}
	return v, err
}

// keep holds a snapshot until release is called, or for some hours after the process has ended.
func (s *Site) keep(ctx context.Context, m *wire.Mirror, snap *wire.SnapInfo) (release func(), err error) {
	name := fmt.Sprintf("%s%08x", verifyHold, rand.Uint32())
	set := func(ctx context.Context, release bool) error {
		hold := wire.SnapHold{Name: name, Until: s.Client.Now().Add(verifyHoldTime).UnixNano()}
		return s.Hold(ctx, m, wire.SnapHoldArgs{ID: snap.ID, Hold: hold, Release: release})
	}
	if err := set(ctx, false); err != nil {
		return nil, err
	}
	stop := repeat(ctx, verifyHoldTime/4, func(ctx context.Context) { _ = set(ctx, false) }) // there are two more tries
	return func() {
		stop()
		ctx, cancel := Cleanup(ctx)
		defer cancel()
		_ = set(ctx, true) // else it expires
	}, nil
}
