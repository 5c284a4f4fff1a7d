// Package target resolves the path arguments of a command to targets of package admin, and builds commands that work on
// one path after the other.
package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A tool that is given a path works through the mount on which it lies, which knows the
// cluster. The configuration here may be another's: it counts only for paths that begin with
// "varve:" (the file system's own, for when it is not mounted here), and for mounts of
// earlier versions, when it is sure to be of the same cluster.

// Each does something for each path, also after an error. do gets the path as it is to be printed.
func Each(c *cobra.Command, s *settings.Flags, paths []string, do func(ctx context.Context, path string, t *admin.Target) error) error {
	p := NewFinder(c, s)
	defer p.Close()
	var errs []error
	for _, path := range paths {
		err := p.With(path, func(t *admin.Target) error { return do(c.Context(), output.Printable(path), t) })
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", output.Printable(path), Reason(err, path)))
		}
		if c.Context().Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// Reason is an error without the path, if that is all that it adds.
func Reason(err error, path string) error {
	var at *fs.PathError
	if errors.As(err, &at) && at.Path == path {
		return at.Err
	}
	return err
}

// EndWithRemedy leaves out the "invalid argument" or the like behind a refusal that explains itself.
func EndWithRemedy(err error) error {
	if e, ok := errors.AsType[*status.Error](err); ok && (strings.Contains(e.Detail, "; ") || e.Code == status.Invalid && e.Detail != "") {
		return errors.New(strings.Replace(err.Error(), e.Error(), e.Detail, 1))
	}
	return err
}

// Await gets an answer, and shows that it is waited for.
func Await[A any](ctx context.Context, get func(context.Context) (A, error)) (A, error) {
	defer output.Progress("waiting for an answer", nil)()
	return get(ctx)
}

// Finder finds what the paths of one call of a tool mean.
type Finder struct {
	c     *cobra.Command
	s     *settings.Flags
	named *admin.Client // of the cluster that the settings name; nil: not asked yet
}

// NewFinder returns a finder for one call of a command. It connects to the masters only if a path needs them.
func NewFinder(c *cobra.Command, s *settings.Flags) *Finder { return &Finder{c: c, s: s} }

// Context is that of the command.
func (p *Finder) Context() context.Context { return p.c.Context() }

// Close ends the connection to the masters, if there is one.
func (p *Finder) Close() {
	if p.named != nil {
		p.named.Close()
	}
}

// dial connects to the cluster that the settings name.
func (p *Finder) dial() (_ *admin.Client, err error) {
	if p.named == nil {
		p.named, err = settings.Dial(p.c, p.s)
	}
	return p.named, err
}

// insists says whether the user has named a cluster in this call.
func (p *Finder) insists() bool {
	return p.c.Flags().Changed("config") || p.c.Flags().Changed("masters")
}

// With does something for one path.
func (p *Finder) With(path string, do func(*admin.Target) error) error {
	ctx := p.c.Context()
	if inner, ok := strings.CutPrefix(path, "varve:"); ok {
		cl, err := p.dial()
		if err != nil {
			return err
		}
		ino, err := cl.Path(ctx, inner)
		if err != nil {
			return err
		}
		if err = do(cl.Target(ino)); strings.HasPrefix(status.DetailOf(err), "question ") {
			return blameMaster(err)
		}
		return err
	}
	t, err := Await(ctx, func(ctx context.Context) (*admin.Target, error) { return admin.OpenPath(ctx, path) })
	if err == nil {
		defer t.Close()
		if err = p.agrees(t); err == nil {
			err = do(t)
		}
	}
	if !errors.Is(err, status.Unsupported) {
		return err
	}
	return blameMaster(p.WithKey(path, nil, do))
}

// blameMaster explains why a master that was asked directly does not know a question.
func blameMaster(err error) error {
	if errors.Is(err, status.Unsupported) {
		return fmt.Errorf("the master is of an earlier version that cannot do this; upgrade it (%w)", err)
	}
	return err
}

// FileSystem returns a path for With, for a command that is about a whole file system and was given none: the first of
// the candidates that lies on a mount, or else the cluster of the settings. That goes first if the user has named it.
func (p *Finder) FileSystem(candidates ...string) string {
	for _, path := range candidates {
		if is, err := fuse.IsVarve(path); err == nil && is && !p.insists() {
			return path
		}
	}
	return "varve:/"
}

// agrees makes sure that a target is of the cluster that the user has named, if he has.
func (p *Finder) agrees(t *admin.Target) error {
	if !p.insists() {
		return nil
	}
	of, err := t.Cluster(p.c.Context())
	if err != nil {
		return err
	}
	const hint = "leave out --config and --masters: the mount knows its cluster"
	cl, err := p.dial()
	if err != nil {
		return fmt.Errorf("%w; %s", err, hint)
	}
	st, err := cl.Status(p.c.Context())
	if err == nil && st.Cluster != of {
		err = fmt.Errorf("it is of cluster %s, and master %s is of cluster %s; %s", of, cl.Addr(), st.Cluster, hint)
	}
	return err
}

// WithKey does something for a path on a mount, but with the cluster key: for what no mount may do, and for mounts
// and masters of earlier versions. The masters that the mount was made with are
// asked, by inode number, when they know this very mount. Otherwise it fails with refusal, or says that the mount is old.
func (p *Finder) WithKey(path string, refusal error, do func(*admin.Target) error) error {
	if _, err := os.Stat(path); err != nil {
		return err
	}
	real, err := filepath.Abs(path)
	if err == nil {
		real, err = filepath.EvalSymlinks(real)
	}
	if err != nil {
		return err
	}
	fsType, points, err := fuse.PointsOf(real)
	if err != nil {
		return err
	}
	if fsType != fuse.Type {
		return fmt.Errorf("it is not on a Varve mount but on %s (%s); give a path below a mount, or varve:/PATH", points[0], fsType)
	}
	old := fmt.Errorf("the mount %s or its master is of an earlier version; mount it again, or give varve:/PATH with the --config of its cluster", points[0])
	refusal = cmp.Or(refusal, old)
	cl, err := p.dialMount(real)
	if err != nil {
		return fmt.Errorf("%w (%w)", refusal, err)
	}
	defer cl.Close()
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	known, err := cl.Status(p.c.Context())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(known.Mounts, func(m wire.MountStatus) bool {
		return m.State == "connected" && m.Host == host && slices.Contains(points, m.Mount)
	}) {
		return fmt.Errorf("%w (master %s does not know this mount)", refusal, cl.Addr())
	}
	ino, err := admin.InodeOf(p.c.Context(), real)
	if err != nil {
		return err
	}
	return do(cl.Target(ino))
}

// dialMount connects to the masters that a mount was made with, or that the user has named.
func (p *Finder) dialMount(path string) (*admin.Client, error) {
	list, err := fuse.MastersOf(path)
	if err != nil {
		return nil, err
	}
	masters := strings.Split(list, ",")
	f, err := p.s.LoadTool(p.c, masters[0])
	if err != nil {
		return nil, err
	}
	if p.insists() {
		masters = f.Cluster.Masters
	}
	return settings.DialMasters(p.c, f, masters)
}
