package admin

import (
	"context"
	"math/rand/v2"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func (t *Target) snapArgs() wire.SnapArgs { return wire.SnapArgs{Ino: uint64(t.ino)} }

// Snaps lists the read-only snapshots that have a directory. With count the master first counts their space anew,
// unless that would take long.
func (t *Target) Snaps(ctx context.Context, count bool) (*wire.SnapList, error) {
	list, err := ask[wire.SnapList](ctx, t.put, wire.AskSnapList, wire.SnapListArgs{SnapArgs: t.snapArgs(), Count: count})
	for err == nil && list.Next != 0 {
		var more *wire.SnapList
		args := wire.SnapListArgs{SnapArgs: t.snapArgs(), From: list.Next}
		if more, err = ask[wire.SnapList](ctx, t.put, wire.AskSnapList, args); err == nil {
			list.Snaps, list.Next = append(list.Snaps, more.Snaps...), more.Next
		}
	}
	return list, err
}

// CreateSnap takes a read-only snapshot of a directory. Without a name it is called by its time.
func (t *Target) CreateSnap(ctx context.Context, name string) (*wire.SnapInfo, error) {
	args := wire.SnapCreateArgs{SnapArgs: t.snapArgs(), Name: name, Request: rand.Uint64()}
	return ask[wire.SnapInfo](ctx, t.put, wire.AskSnapCreate, args)
}

// RemoveSnaps removes all of these snapshots of a directory, or none.
func (t *Target) RemoveSnaps(ctx context.Context, ids ...inode.SnapID) error {
	_, err := ask[wire.SnapRoot](ctx, t.put, wire.AskSnapRemove, wire.SnapRemoveArgs{SnapArgs: t.snapArgs(), IDs: ids})
	return err
}

// SnapSpace counts what RemoveSnaps would free, or fails as that would.
func (t *Target) SnapSpace(ctx context.Context, ids ...inode.SnapID) (*wire.SnapSpace, error) {
	return ask[wire.SnapSpace](ctx, t.put, wire.AskSnapSpace, wire.SnapRemoveArgs{SnapArgs: t.snapArgs(), IDs: ids})
}

// HoldSnap sets or releases a hold.
func (t *Target) HoldSnap(ctx context.Context, args wire.SnapHoldArgs) error {
	args.SnapArgs = t.snapArgs()
	_, err := ask[wire.SnapRoot](ctx, t.put, wire.AskSnapHold, args)
	return err
}

// SetSnapPolicy changes the schedule or the limit of a directory.
func (t *Target) SetSnapPolicy(ctx context.Context, args wire.SnapPolicyArgs) (*wire.SnapRoot, error) {
	args.SnapArgs = t.snapArgs()
	return ask[wire.SnapRoot](ctx, t.put, wire.AskSnapPolicy, args)
}

// DiffSnaps reports, in no order, how a directory differs between two snapshots. to may be 0: the living tree.
func (t *Target) DiffSnaps(ctx context.Context, from, to inode.SnapID, report func(wire.SnapChange)) error {
	for args := (wire.SnapDiffArgs{SnapArgs: t.snapArgs(), From: from, To: to}); ; {
		part, err := ask[wire.SnapDiff](ctx, t.put, wire.AskSnapDiff, args)
		if err != nil {
			return err
		}
		for _, c := range part.Changes {
			report(c)
		}
		if args.Cursor = part.Cursor; len(args.Cursor) == 0 {
			return nil
		}
	}
}
