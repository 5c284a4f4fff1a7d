package pull

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/wire"
)

// A verification holds its snapshot at the target. Rounds on any host see that, and keep it at the source.
const verifyHold = "verify-"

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
	release, err := s.Keep(ctx, m.Ino, here, verifyHold)
	if err != nil {
		return v, err
	}
	defer release()
	_ = source.Hold(ctx, there) // a later round releases it; a source that takes no changes removes nothing either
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
