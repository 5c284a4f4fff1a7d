// Package clone implements 'varve clone' and 'varve rmclone'. Package moosefs shares their operations.
package clone

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Place is where a copy of src goes.
type Place struct {
	src    string // as the user has named it
	dir    string // resolved
	name   string
	merged bool // dir/name is a directory that the source is merged with
}

func (p *Place) String() string { return filepath.Join(p.dir, p.name) }

// Errors of a user's choice of paths.
var (
	ErrManyCopies  = errors.New("several sources can only be copied into a directory that exists")
	ErrOtherDevice = errors.New("source and destination must be on the same mount")
)

// NoDirError: a path that can only be a directory is none.
type NoDirError struct{ path string }

func (e *NoDirError) Error() string { return fmt.Sprintf("directory %s does not exist", e.path) }

// PlaceOf finds out where the copy of a source goes, as cp(1) and mfsmakesnapshot(1) have it: into a directory that
// exists; a source with a slash at its end is merged with it; and else dst is the name of the copy.
func PlaceOf(src, dst string, many bool) (*Place, error) {
	from, err := os.Lstat(src)
	if err != nil {
		return nil, err
	}
	to, err := os.Stat(dst)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	exists := err == nil
	p := &Place{src: src}
	switch {
	case exists && to.IsDir() && (!from.IsDir() || !strings.HasSuffix(src, "/")):
		if p.dir, err = real(dst); err != nil {
			return nil, err
		}
		p.name = filepath.Base(src)
		if from.IsDir() { // "." is not its name
			at, err := real(src)
			if err != nil {
				return nil, err
			}
			p.name = filepath.Base(at)
		}
	case many && (!exists || !to.IsDir()):
		return nil, ErrManyCopies
	case exists:
		at, err := real(dst)
		if err != nil {
			return nil, err
		}
		p.dir, p.name = filepath.Split(at)
		p.merged = to.IsDir()
	case strings.HasSuffix(dst, "/") && !from.IsDir():
		return nil, &NoDirError{dst}
	default:
		dst = filepath.Clean(dst)
		if p.dir, err = real(filepath.Dir(dst)); err != nil {
			return nil, err
		}
		p.name = filepath.Base(dst)
	}
	in := to
	if !p.merged {
		in, err = os.Stat(p.dir)
	}
	if err == nil && in.Sys().(*syscall.Stat_t).Dev != from.Sys().(*syscall.Stat_t).Dev {
		err = ErrOtherDevice
	}
	return p, err
}

// real is an absolute path without symbolic links.
func real(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// LeftOutError: the copy was made, but without what the user may not read or create.
type LeftOutError uint64

func (e LeftOutError) Error() string {
	return fmt.Sprintf("the copy lacks %d files, devices or contents of directories that you may not read or create", uint64(e))
}

// Make has the mount make the copy.
func Make(ctx context.Context, p *Place, args wire.CopyArgs) error {
	from, err := os.Lstat(filepath.Clean(p.src))
	if err != nil {
		return err
	}
	if there, err := os.Lstat(p.String()); err == nil && os.SameFile(from, there) {
		return status.Errorf(status.Invalid, "it would become a copy of itself")
	}
	args.Time = time.Now().UnixNano()
	if args.Plain {
		old := syscall.Umask(0)
		syscall.Umask(old)
		args.Umask = uint32(old)
	}
	if p.merged { // needs nothing of the directory above, which may be outside the mount
		err = copyInto(ctx, p.src, p.String(), ".", args)
		if status.CodeOf(err) != status.Invalid { // masters of earlier versions do not know the name
			return err
		}
	}
	return copyInto(ctx, p.src, p.dir, p.name, args)
}

// copyInto asks the mount of a directory for a copy in it.
func copyInto(ctx context.Context, source, into, name string, args wire.CopyArgs) error {
	dir, err := admin.OpenPath(ctx, into)
	if err != nil {
		return err
	}
	defer dir.Close()
	src, err := admin.OpenEntry(ctx, source)
	if err != nil {
		return err
	}
	defer src.Close()
	args.Name = name
	r, err := dir.CopyTree(ctx, src, args)
	if err == nil && r.LeftOut > 0 {
		return LeftOutError(r.LeftOut)
	}
	return err
}

// AddFlags are those of both names of the command.
func AddFlags(c *cobra.Command, args *wire.CopyArgs, replace, plain, links string) {
	c.Flags().BoolVarP(&args.Replace, replace, "o", false, "replace files that are in the way")
	c.Flags().BoolVarP(&args.Plain, plain, "c", false, "make the copy with the owner, mode, goal and times of new files, as cp does")
	c.Flags().BoolVarP(&args.Links, links, "p", false, "keep hard links between files of a source")
}

// Command is 'varve clone'.
func Command() *cobra.Command {
	var args wire.CopyArgs
	c := &cobra.Command{
		Use:   "clone SOURCE... DESTINATION",
		Short: "copy files and directories without copying their data",
		Long: `Copy files and directories without copying their data: both share it until one of them is written.

The copy of each source is of one moment, and appears as a whole. If DESTINATION is a directory, the copy is made in it; a
SOURCE with a slash at its end is merged with it. A merge that changes more than about 16,000 names appears in steps.

Such a copy is a clone: you can change it. For read-only snapshots and their schedules, see 'varve snap'.
'varve snapshot' is the former name of this command.`,
		Args: cobra.MinimumNArgs(2),
	}
	AddFlags(c, &args, "replace", "plain", "links")
	c.RunE = func(c *cobra.Command, paths []string) error {
		switch paths[0] {
		case "create", "list", "diff", "restore", "remove", "schedule", "limit", "hold", "release":
			if _, err := os.Lstat(paths[0]); errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("there is no file %q to clone; for read-only snapshots, run 'varve snap %[1]s'", paths[0])
			}
		}
		last := len(paths) - 1
		var errs []error
		for _, src := range paths[:last] {
			p, err := PlaceOf(src, paths[last], last > 1)
			if err == nil {
				_, err = target.Await(c.Context(), func(ctx context.Context) (struct{}, error) { return struct{}{}, Make(ctx, p, args) })
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", output.Printable(src), target.Reason(err, src)))
			}
		}
		return errors.Join(errs...)
	}
	return c
}

// Remove has the mount remove what a snapshot has made.
func Remove(ctx context.Context, path string, part bool) error {
	at, err := filepath.Abs(path)
	if err == nil {
		_, err = os.Lstat(at)
	}
	if err != nil {
		return err
	}
	dir, err := admin.OpenPath(ctx, filepath.Dir(at))
	if err != nil {
		return err
	}
	defer dir.Close()
	_, err = dir.DropCopy(ctx, wire.DropArgs{Name: filepath.Base(at), Part: part})
	return err
}

// RemoveCommand is 'varve rmclone'.
func RemoveCommand() *cobra.Command {
	var part bool
	c := &cobra.Command{
		Use:   "rmclone PATH...",
		Short: "remove clones that 'varve clone' has made, if nobody has changed them",
		Args:  cobra.MinimumNArgs(1),
	}
	c.Flags().BoolVarP(&part, "part", "f", false, "leave what has been changed, and remove the rest")
	c.RunE = func(c *cobra.Command, paths []string) error {
		var errs []error
		for _, path := range paths {
			_, err := target.Await(c.Context(), func(ctx context.Context) (struct{}, error) { return struct{}{}, Remove(ctx, path, part) })
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", output.Printable(path), target.Reason(err, path)))
			}
		}
		return errors.Join(errs...)
	}
	return c
}
