package snap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/restore"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

func restoreCommand() *cobra.Command {
	const short = "make a directory, or paths in it, as they were in a snapshot"
	const long = `What was changed or made since goes to the trash. The restored files share their data with the snapshot.
DIR must be on a mount, and a PATH that is not absolute begins at DIR. The command has your rights, and prints each step.
Stop the programs that write there first. After an interruption, run it again.`
	var job restore.Job
	var quiet bool
	var c *cobra.Command
	c = dirCommand("restore DIR NAME [PATH...]", short, long, restoreArgs, func(k *call) error {
		log := &restoreLog{out: k.out, errs: c.ErrOrStderr(), quiet: quiet, count: map[restore.Action]int{}}
		return k.restore(&job, log)
	})
	c.SuggestFor = []string{"rollback", "revert"}
	c.Example = "  varve snap restore /mnt/varve/projects monday film    # projects/film, also if it was removed"
	c.Long = output.Sentence(short) + long
	c.Flags().BoolVarP(&job.DryRun, "dry-run", "n", false, "only print the steps")
	c.Flags().BoolVar(&job.KeepAdded, "keep-added", false, "leave the files and directories that were made since")
	c.Flags().BoolVar(&job.KeepChanged, "keep-changed", false, "leave the files that were changed or replaced since")
	c.Flags().BoolVar(&job.Force, "force", false, "also remove and replace files whose trash time is 0: they are lost")
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only failures and the sums")
	return c
}

func restoreArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 && strings.HasPrefix(args[0], "varve:") {
		return errors.New("a restore works through a mount; give DIR as a path on one")
	}
	return cobra.MinimumNArgs(2)(c, args)
}

func (c *call) restore(job *restore.Job, log *restoreLog) error {
	list, err := c.list(false)
	if err != nil {
		return err
	}
	snap, err := named(list, c.args[0])
	if err != nil {
		return err
	}
	if job.Paths, err = pathsIn(c.dir, c.args[1:]); err != nil {
		return err
	}
	job.Dir, job.Snapshot, job.ID, job.Done, job.Failed = c.dir, snap.Name, snap.ID, log.done, log.failed
	job.Diff = func(ctx context.Context) ([]restore.Change, error) {
		return target.Await(ctx, func(ctx context.Context) ([]restore.Change, error) { return c.changesSince(ctx, snap.ID) })
	}
	if err = job.Run(c.ctx); err == nil || len(log.count) > 0 {
		log.sumUp(job.DryRun)
	}
	switch {
	case c.ctx.Err() != nil:
		return errors.New("the restore was interrupted; run it again to finish it")
	case err == nil && log.failures > 0:
		return fmt.Errorf("paths that could not be restored: %d", log.failures)
	}
	return err
}

func (c *call) changesSince(ctx context.Context, id inode.SnapID) (all []restore.Change, err error) {
	err = c.DiffSnaps(ctx, id, 0, func(x wire.SnapChange) {
		change := restore.Change{Old: x.From, New: x.Path, IsDir: x.Dir, Swapped: x.What != wire.SnapChanged}
		if x.What == wire.SnapRemoved {
			change.Old, change.New = x.Path, ""
		}
		all = append(all, change)
	})
	return all, err
}

// pathsIn makes paths relative to a directory. None stands for all of it.
func pathsIn(dir string, given []string) (paths []string, err error) {
	if len(given) == 0 {
		return []string{"."}, nil
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	for _, path := range given {
		inner, _ := filepath.Rel(dir, path) // "" unless it is absolute
		if inner = cmp.Or(inner, path); !filepath.IsLocal(inner) {
			return nil, fmt.Errorf("%q is not in this directory; give a path that begins there", path)
		}
		paths = append(paths, filepath.Clean(inner))
	}
	return paths, nil
}

// restoreLog prints and counts the steps of a restore.
type restoreLog struct {
	out, errs io.Writer
	quiet     bool
	count     map[restore.Action]int
	failures  int
}

func (l *restoreLog) done(s restore.Step) {
	if l.count[s.Action]++; l.quiet {
		return
	}
	text := output.Printable(s.Path)
	if s.IsDir {
		text += "/"
	}
	if s.From != "" {
		text += " <- " + output.Printable(s.From)
	}
	fmt.Fprintf(l.out, "%-8s %s\n", s.Action, text)
}

func (l *restoreLog) failed(path string, why error) {
	l.failures++
	fmt.Fprintf(l.errs, "%-8s %s: %s\n", "failed", output.Printable(path), output.Message(why))
}

func (l *restoreLog) sumUp(dry bool) {
	n := l.count
	sums := fmt.Sprintf("%d restored, %d replaced, %d removed, %d moved back, %d reset",
		n[restore.Restore]+n[restore.Mkdir]+n[restore.Link], n[restore.Replace], n[restore.Remove], n[restore.Move], n[restore.Reset])
	switch {
	case len(n) == 0 && l.failures == 0:
		sums = "nothing to restore"
	case dry:
		sums = "nothing was changed; there would be " + sums
	case n[restore.Replace]+n[restore.Remove] > 0:
		sums += "; see 'varve trash list'"
	}
	fmt.Fprintln(l.out, sums)
}
