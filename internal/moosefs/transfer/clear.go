package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	masterstate "github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// emptySnap begins the name of a snapshot that has nothing, and so needs no manifest.
const emptySnap = snapPrefix + "empty"

func isEmpty(snapshot string) bool { return IsOwn(snapshot) && strings.HasPrefix(snapshot, emptySnap) }

// empty removes the copy. A mirror cannot lose its newest snapshot, so it gets an empty one, which remembers the source
// of an earlier pass.
func empty(ctx context.Context, site *pull.Site, dir mirror.Dir, t *receive.Target, earlier delta.UUID) (delta.Snap, error) {
	now := time.Now().UnixNano()
	snap := delta.Snap{UUID: earlier, Name: emptySnap, Time: now}
	rand.Read(snap.UUID[sourceBytes:])
	r := t.Receiver(ctx, receive.Options{Rollback: true})
	defer r.Close()
	err := r.Begin(delta.Header{Snap: snap, Start: delta.Position{Delta: snap.UUID}})
	if err == nil {
		err = r.Record(delta.Record{Op: delta.Set, Attr: delta.Attr{Mode: 0o755, Atime: now, Mtime: now, Ctime: now, Btime: now}})
	}
	if err == nil {
		err = r.End(1)
	}
	if err == nil {
		err = dropSnaps(ctx, site, dir, snap.UUID)
	}
	return snap, err
}

// dropLastSnap follows a promotion, which holds that snapshot.
func dropLastSnap(ctx context.Context, site *pull.Site, dir mirror.Dir, last inode.SnapID) error {
	tool, err := site.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	release := wire.SnapHoldArgs{ID: last, Hold: wire.SnapHold{Name: masterstate.HoldWayBack, Admin: true}, Release: true}
	if err := tool.Target(dir.Ino).HoldSnap(ctx, release); err != nil {
		return err
	}
	return dropSnaps(ctx, site, dir, delta.UUID{})
}

// Cancel removes the copy, its snapshots and its state, and leaves an ordinary directory. A pass that is running fails.
// For a directory that is no mirror, it only completes a Cancel that was interrupted.
func Cancel(ctx context.Context, site *pull.Site, dir mirror.Dir, isMirror bool, state string) error {
	if isMirror {
		t, err := receive.Claim(ctx, dir, true)
		if err == nil {
			_, err = empty(ctx, site, dir, t, delta.UUID{})
		}
		if err == nil {
			err = t.Promote(ctx, 0)
		}
		if err != nil {
			return err
		}
	}
	snaps, err := dir.Snaps(ctx)
	if err != nil {
		return err
	}
	snaps = slices.DeleteFunc(snaps, func(s wire.SnapInfo) bool { return !s.Received || !isEmpty(s.Name) })
	if len(snaps) == 0 {
		return ErrNotBegun
	}
	return errors.Join(os.RemoveAll(state), dropLastSnap(ctx, site, dir, snaps[len(snaps)-1].ID))
}
