// Package store makes and removes volumes and their snapshots, for the controller. All its state is in one directory of
// the file system:
//
//	volumes/ID/record   what was asked for
//	volumes/ID/new      the volume while it is being made
//	volumes/ID/data     the volume, with quota and credential: all that a node can reach
//	snapshots/ID        the record of a snapshot, which is one of data and has the same name
//	csi-deleted/ID.TAG  what was volumes/ID, until Sweep has removed it
//
// A record is a symbolic link whose target is JSON: that appears whole and only once, and needs no chunkserver. Each
// operation writes it first and removes it last, so it can be repeated after any step. Callers keep operations on one
// volume or snapshot apart.
package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/status"
)

const (
	volumes   = "volumes"
	snapshots = "snapshots"
	deleted   = "csi-deleted" // no name that a user would have chosen: all in it is removed

	// patience is for each request of the client while masters are away.
	patience = 2 * time.Minute
)

// Config says where the store is.
type Config struct {
	Masters []string
	KeyFile string
	Dir     string // absolute
	Version string // of the program
	Log     *slog.Logger
}

// Store is one session with the cluster.
type Store struct {
	dir   string
	root  *fsys.Root
	admin *admin.Client
}

// With calls f with a session of its own. A lasting one would keep capabilities on volumes, for which pods would have
// to wait after each death of the controller.
func (c Config) With(ctx context.Context, f func(*Store) error) error {
	keys, err := keyfile.Open(c.KeyFile)
	if err != nil {
		return err
	}
	s := &Store{dir: path.Join(".", c.Dir)}
	if s.admin, err = admin.DialWith(ctx, c.Masters, keys); err != nil {
		return err
	}
	defer s.admin.Close()
	host, _ := os.Hostname()
	cl, err := client.Connect(ctx, client.Config{
		Masters: c.Masters, KeyFile: c.KeyFile, Host: host, Mount: "varve-csi", Version: c.Version, Log: c.Log,
		Atime: client.Noatime, Timeout: patience,
	})
	if err != nil {
		return err
	}
	s.root = fsys.New(cl, inode.Cred{})
	err = f(s)
	closing, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = cl.Close(closing) // the master has answered every change
	return err
}

// path leads to a volume or snapshot. No id leads anywhere else.
func (s *Store) path(kind, id string) string { return path.Join(s.dir, kind, volume.ID(id)) }

// list returns the sorted entries of one kind.
func (s *Store) list(ctx context.Context, kind string) ([]fs.DirEntry, error) {
	entries, err := s.root.ReadDir(ctx, path.Join(s.dir, kind))
	return entries, unlessMissing(err)
}

// makeParent makes the directories above a name. Those of the store are for root alone.
func (s *Store) makeParent(ctx context.Context, name string) error {
	if err := s.root.MkdirAll(ctx, s.dir, 0o755); err != nil {
		return err
	}
	return s.root.MkdirAll(ctx, path.Dir(name), 0o700)
}

type record interface{ volumeRecord | snapshotRecord }

func read[R record](ctx context.Context, s *Store, name string) (r R, err error) {
	text, err := s.root.Readlink(ctx, name)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("/%s is no record of this driver: %w", name, err)
	}
	return r, nil
}

func write[R record](ctx context.Context, s *Store, name string, r R) error {
	text, err := json.Marshal(r)
	if err = errors.Join(err, s.makeParent(ctx, name)); err != nil {
		return err
	}
	return s.root.Symlink(ctx, string(text), name)
}

func missing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, status.NotFound)
}

func unlessMissing(err error) error {
	if missing(err) {
		return nil
	}
	return err
}

// refused reports whether Kubernetes takes an error to mean that nothing was made, and so never cleans up.
func refused(err error) bool {
	switch status.CodeOf(err) {
	case status.Invalid, status.NotFound, status.TooBig, status.NoSpace, status.QuotaExceeded, status.Busy:
		return true
	}
	return false
}
