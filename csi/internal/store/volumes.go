package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"reflect"
	"syscall"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// defaultSize is that of a volume for which none is asked.
const defaultSize = 1 << 30

// maxCredentials is the masters' limit.
const maxCredentials = 10_000

// Spec is what a volume is made of.
type Spec struct {
	volume.Parameters
	FromVolume   string `json:"from_volume,omitempty"`
	FromSnapshot string `json:"from_snapshot,omitempty"`
}

// Range bounds a size in bytes. A zero is no bound.
type Range struct{ Least, Most int64 }

func (r Range) has(size int64) bool { return size >= r.Least && size <= cmp.Or(r.Most, size) }

type volumeRecord struct {
	Spec       Spec   `json:"spec"`
	Size       int64  `json:"size"` // at first; later the quota says it
	Credential string `json:"credential"`
	Salt       string `json:"salt"`
	Time       int64  `json:"time"`
}

// Volume is a finished volume.
type Volume struct {
	Size int64 // 0: an operator has removed the quota
	ino  inode.Ino
}

// Volume finds a volume.
func (s *Store) Volume(ctx context.Context, id string) (Volume, error) {
	ino, err := s.admin.Path(ctx, "/"+s.path(volumes, id)+"/data")
	if missing(err) {
		err = status.Errorf(status.NotFound, "the driver has made no volume %q; a static one is managed with Varve's tools", id)
	}
	if err != nil {
		return Volume{}, err
	}
	q, err := s.admin.Target(ino).Quota(ctx, admin.QuotaOf{})
	if err != nil {
		return Volume{}, err
	}
	return Volume{int64(q.Hard["size"]), ino}, nil
}

// CreateVolume makes or finishes a volume, and returns its size.
func (s *Store) CreateVolume(
	ctx context.Context, id string, spec Spec, size Range, secrets volume.Secrets,
) (_ int64, a volume.Access, err error) {
	r, err := read[volumeRecord](ctx, s, s.path(volumes, id)+"/record")
	if missing(err) {
		r, err = s.begin(ctx, id, spec, size)
	}
	if err != nil {
		return 0, a, err
	}
	v, err := s.Volume(ctx, id)
	r.Size = cmp.Or(v.Size, r.Size)
	switch {
	case unlessMissing(err) != nil:
	case !reflect.DeepEqual(r.Spec, spec) || !size.has(r.Size):
		err = status.Errorf(status.Exists, "the volume %s has another size, source or parameters; choose another name", id)
	case err == nil:
		a, err = s.grant(ctx, s.path(volumes, id)+"/data", &r, secrets)
	default:
		if a, err = s.build(ctx, s.path(volumes, id), &r, secrets); refused(err) {
			err = cmp.Or(s.abandon(ctx, id), err)
		}
	}
	return r.Size, a, err
}

// unfinished fails if a volume is there after all. Two controllers overlap when the node of one is cut off.
func (s *Store) unfinished(ctx context.Context, dir string) error {
	if _, err := s.admin.Path(ctx, "/"+dir+"/data"); err != nil {
		return unlessMissing(err)
	}
	return cmp.Or(s.root.RemoveAll(ctx, dir+"/new"), errors.New("another call has finished the volume meanwhile; ask again"))
}

// abandon deletes a volume that could not be made.
func (s *Store) abandon(ctx context.Context, id string) error {
	if err := s.unfinished(ctx, s.path(volumes, id)); err != nil {
		return err
	}
	return s.DeleteVolume(ctx, id)
}

func (s *Store) begin(ctx context.Context, id string, spec Spec, size Range) (volumeRecord, error) {
	r := volumeRecord{Spec: spec, Credential: volume.ID(id) + "@" + rand.Text()[:6], Salt: rand.Text(), Time: time.Now().UnixNano()}
	from, err := s.source(ctx, spec)
	if err == nil && from.ino != 0 {
		err = s.checkClone(ctx, spec)
	}
	if err != nil {
		return r, err
	}
	if r.Size = cmp.Or(max(size.Least, from.Size), size.Most, defaultSize); !size.has(r.Size) {
		return r, status.Errorf(status.TooBig, "the source has %d bytes; allow at least as many", from.Size)
	}
	return r, write(ctx, s, s.path(volumes, id)+"/record", r)
}

// checkClone refuses what would fail only after the copy, and so have the tree copied at each retry.
func (s *Store) checkClone(ctx context.Context, spec Spec) error {
	if spec.Class != "" {
		if _, err := s.admin.Target(inode.Root).PlanClass(ctx, wire.ClassTreeArgs{Class: spec.Class}, nil); err != nil {
			return fmt.Errorf("the parameter 'class' of the StorageClass: %w", err)
		}
	}
	list, err := s.admin.Credentials(ctx)
	if err == nil && len(list.Credentials) >= maxCredentials {
		err = status.Errorf(status.Invalid, "there are %d credentials, which is the limit; delete a volume first", maxCredentials)
	}
	return err
}

// source is zero for a volume that begins empty.
func (s *Store) source(ctx context.Context, spec Spec) (Volume, error) {
	switch {
	case spec.FromVolume != "":
		return s.Volume(ctx, spec.FromVolume)
	case spec.FromSnapshot != "":
		snap, err := s.Snapshot(ctx, spec.FromSnapshot)
		return Volume{snap.Size, snap.Ino.In(snap.number)}, err
	}
	return Volume{}, nil
}

func (s *Store) build(ctx context.Context, dir string, r *volumeRecord, secrets volume.Secrets) (a volume.Access, err error) {
	draft := dir + "/new"
	ino, err := s.admin.Path(ctx, "/"+draft)
	if missing(err) {
		if err = s.fill(ctx, draft, r); err == nil {
			ino, err = s.admin.Path(ctx, "/"+draft)
		}
	}
	if err == nil {
		err = s.unfinished(ctx, dir) // or a second draft would replace it
	}
	if err == nil {
		err = configure(ctx, s.admin.Target(ino), r)
	}
	if err == nil {
		a, err = s.grant(ctx, draft, r, secrets)
	}
	if err != nil {
		return a, err
	}
	return a, s.root.Rename(ctx, draft, dir+"/data")
}

// fill makes a directory with all its content in one step.
func (s *Store) fill(ctx context.Context, name string, r *volumeRecord) error {
	from, err := s.source(ctx, r.Spec)
	if err != nil {
		return err
	}
	if from.ino == 0 {
		return s.root.Mkdir(ctx, name, 0o777)
	}
	parent, err := s.admin.Path(ctx, "/"+path.Dir(name))
	if err != nil {
		return err
	}
	args := wire.CopyArgs{Name: path.Base(name), Links: true, Time: r.Time}
	if _, err = s.admin.Target(parent).CopyTree(ctx, s.admin.Target(from.ino), args); errors.Is(err, status.Exists) {
		return nil // an earlier attempt has ended meanwhile
	}
	return err
}

func configure(ctx context.Context, dir *admin.Target, r *volumeRecord) error {
	all := wire.GoalArgs{Recursive: true}
	if class := r.Spec.Class; class != "" {
		if _, err := dir.SetClass(ctx, wire.ClassTreeArgs{GoalArgs: all, Class: class}, nil); err != nil {
			return fmt.Errorf("the parameter 'class' of the StorageClass: %w", err)
		}
	}
	if r.Spec.TrashTime != nil {
		if _, err := dir.Set(ctx, wire.TreeArgs{GoalArgs: all, Trash: r.Spec.TrashTime}, nil); err != nil {
			return err
		}
	}
	hard := map[string]*uint64{"size": new(uint64(r.Size)), "inodes": nil, "length": nil}
	if r.Spec.Length != 0 {
		hard["length"] = new(uint64(r.Spec.Length))
	}
	if r.Spec.Inodes != 0 {
		hard["inodes"] = &r.Spec.Inodes
	}
	_, err := dir.SetQuota(ctx, admin.QuotaOf{}, wire.QuotaArgs{Hard: hard})
	return err
}

// grant gives a directory its credential, unless it has it.
func (s *Store) grant(ctx context.Context, dir string, r *volumeRecord, secrets volume.Secrets) (a volume.Access, err error) {
	key, err := secrets.Key(r.Salt)
	if err != nil {
		return a, err
	}
	args := wire.CredentialArgs{Name: r.Credential, Key: key.Public().String(), Path: new("/" + dir)}
	reply, err := s.admin.AddCredential(ctx, args)
	if errors.Is(err, status.Exists) {
		reply, err = s.admin.ChangeCredential(ctx, wire.CredentialArgs{Name: r.Credential}) // only for the reply
	}
	if err != nil {
		return a, err
	}
	if reply.Credential.Key != args.Key {
		return a, status.Errorf(status.Invalid, "the Secret has changed while the volume was being made; make a new claim")
	}
	return volume.Access{Credential: r.Credential, Cluster: reply.Cluster, Pin: reply.Pin, Salt: r.Salt}, nil
}

// ExpandVolume raises the quota, and returns the size.
func (s *Store) ExpandVolume(ctx context.Context, id string, size Range) (int64, error) {
	v, err := s.Volume(ctx, id)
	if err != nil {
		return 0, err
	}
	if v.Size = cmp.Or(max(v.Size, size.Least), size.Most); !size.has(v.Size) {
		return 0, status.Errorf(status.TooBig, "the volume has %d bytes, and cannot shrink", v.Size)
	}
	hard := map[string]*uint64{"size": new(uint64(v.Size))}
	_, err = s.admin.Target(v.ino).SetQuota(ctx, admin.QuotaOf{}, wire.QuotaArgs{Hard: hard})
	return v.Size, err
}

// DeleteVolume revokes the credential, and leaves the files to Sweep. A directory without a record is not touched.
func (s *Store) DeleteVolume(ctx context.Context, id string) error {
	dir := s.path(volumes, id)
	r, err := read[volumeRecord](ctx, s, dir+"/record")
	if err != nil {
		return unlessMissing(err)
	}
	if _, err := s.admin.RevokeCredential(ctx, r.Credential); err != nil && !errors.Is(err, status.Invalid) { // there is none
		return err
	}
	to := s.path(deleted, id) + "." + rand.Text()[:6]
	if err := s.makeParent(ctx, to); err != nil {
		return err
	}
	return s.root.Rename(ctx, dir, to)
}

// Sweep removes the files of deleted volumes. It counts those whose empty directory stays, because it has snapshots.
func (s *Store) Sweep(ctx context.Context) (kept int, first error) {
	entries, first := s.list(ctx, deleted)
	for _, e := range entries {
		if err := s.root.RemoveAll(ctx, path.Join(s.dir, deleted, e.Name())); errors.Is(err, syscall.ENOTEMPTY) {
			kept++
		} else {
			first = cmp.Or(first, err)
		}
	}
	return kept, first
}
