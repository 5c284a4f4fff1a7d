package store

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

type snapshotRecord struct {
	Volume string    `json:"volume"`
	Ino    inode.Ino `json:"inode"` // of its directory, which moves when the volume is deleted
	Size   int64     `json:"size"`
}

// Snapshot is a finished snapshot.
type Snapshot struct {
	snapshotRecord
	ID     string
	Time   time.Time
	number inode.SnapID
}

// Snapshot finds a snapshot.
func (s *Store) Snapshot(ctx context.Context, id string) (Snapshot, error) {
	id = volume.ID(id)
	none := status.Errorf(status.NotFound, "the driver has no snapshot %s", id)
	r, err := read[snapshotRecord](ctx, s, s.path(snapshots, id))
	if err != nil {
		return Snapshot{}, cmp.Or(unlessMissing(err), none)
	}
	list, err := s.admin.Target(r.Ino).Snaps(ctx, false)
	if errors.Is(err, status.Stale) {
		return Snapshot{}, none
	} else if err != nil {
		return Snapshot{}, err
	}
	for _, info := range list.Snaps {
		if info.Name == id && info.Of == "." {
			return Snapshot{r, id, time.Unix(0, info.Time), info.ID}, nil
		}
	}
	return Snapshot{}, none
}

// CreateSnapshot takes a snapshot of a volume, unless it is there.
func (s *Store) CreateSnapshot(ctx context.Context, id, of string) (Snapshot, error) {
	snap, err := s.Snapshot(ctx, id)
	if err == nil && snap.Volume != of {
		err = status.Errorf(status.Exists, "the snapshot %s is of the volume %s; choose another name", id, snap.Volume)
	}
	if !missing(err) {
		return snap, err
	}
	if err = s.take(ctx, id, of); refused(err) {
		if snap, err := s.Snapshot(ctx, id); !missing(err) { // see unfinished
			return snap, err
		}
		err = cmp.Or(s.DeleteSnapshot(ctx, id), err)
	}
	if err != nil {
		return snap, err
	}
	return s.Snapshot(ctx, id)
}

func (s *Store) take(ctx context.Context, id, of string) error {
	v, err := s.Volume(ctx, of)
	if err != nil {
		return err
	}
	name := s.path(snapshots, id)
	if err := unlessMissing(s.root.Remove(ctx, name)); err != nil { // of an earlier attempt; the volume may have grown
		return err
	}
	if err := write(ctx, s, name, snapshotRecord{of, v.ino, v.Size}); err != nil {
		return err
	}
	if _, err = s.admin.Target(v.ino).CreateSnap(ctx, volume.ID(id)); errors.Is(err, status.Exists) {
		return nil // that attempt has ended meanwhile
	}
	return err
}

// DeleteSnapshot removes a snapshot, unless it has a hold.
func (s *Store) DeleteSnapshot(ctx context.Context, id string) error {
	snap, err := s.Snapshot(ctx, id)
	if err == nil {
		err = s.admin.Target(snap.Ino).RemoveSnaps(ctx, snap.number)
	}
	if unlessMissing(err) != nil {
		return err
	}
	return unlessMissing(s.root.Remove(ctx, s.path(snapshots, id)))
}

// Snapshots yields them in the order of their IDs, beginning at one.
func (s *Store) Snapshots(ctx context.Context, from string, yield func(Snapshot) bool) error {
	entries, err := s.list(ctx, snapshots)
	for _, e := range entries {
		if e.Name() < from {
			continue
		}
		if snap, err := s.Snapshot(ctx, e.Name()); !missing(err) && (err != nil || !yield(snap)) {
			return err
		}
	}
	return err
}
