package classes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// walk shows the progress of a question about a tree.
func walk(what string, ask func(progress func(seen uint64)) (*wire.GoalReply, error)) (*wire.GoalReply, error) {
	var seen atomic.Uint64
	defer output.Progress(what, func() (uint64, uint64) { return seen.Load(), 0 })()
	return ask(seen.Store)
}

// Get counts an inode or a tree by the names of their classes. With masters and mounts of earlier versions those are
// the goals.
func Get(ctx context.Context, t *admin.Target, recursive bool) (*wire.GoalReply, error) {
	r, err := walk("waiting for an answer", func(progress func(uint64)) (*wire.GoalReply, error) {
		r, err := t.GetClass(ctx, recursive, progress)
		switch {
		case !errors.Is(err, status.Unsupported):
			return r, err
		case recursive:
			return t.Count(ctx, wire.CountGoals, true, progress)
		}
		return t.GetGoal(ctx, false)
	})
	if err == nil {
		attrs.WarnUnlisted(r)
	}
	return r, err
}

// Of returns the name of the class of one inode.
func Of(ctx context.Context, t *admin.Target) (string, error) {
	r, err := Get(ctx, t, false)
	if err != nil {
		return "", err
	}
	names := append(Names(r.Files), Names(r.Dirs)...)
	if len(names) != 1 {
		return "", fmt.Errorf("the master has counted %d classes of one file", len(names))
	}
	return names[0], nil
}

// Names returns the classes that occur in the counts of a reply: the goals, and then the others by name.
func Names(counts map[string]uint64) []string {
	rank := map[bool]int{true: 0, false: 1}
	names := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(rank[IsGoal(a)]-rank[IsGoal(b)], strings.Compare(a, b))
	})
	return slices.DeleteFunc(names, func(name string) bool { return counts[name] == 0 })
}

// Set gives a class to an inode or a tree. Masters and mounts of earlier versions can set the goals.
func Set(ctx context.Context, t *admin.Target, args wire.ClassTreeArgs) (*wire.GoalReply, error) {
	const what = "setting the class"
	return attrs.ChangeTree(ctx, t, what, args.Recursive, func(progress func(uint64)) (*wire.GoalReply, error) {
		r, err := t.SetClass(ctx, args, progress)
		if !errors.Is(err, status.Unsupported) || !IsGoal(args.Class) || args.Only != "" && !IsGoal(args.Only) {
			return r, err
		}
		goal := attrs.SetGoal(uint32(args.Class[0] - '0'))
		goal.Recursive = args.Recursive
		if args.Only != "" {
			goal.Least = new(uint32(args.Only[0] - '0'))
			goal.Most = goal.Least
		}
		return t.Set(ctx, goal, progress)
	})
}

func getCommand() *cobra.Command {
	var recursive, asJSON bool
	const short = "show the storage class of files and directories"
	c := target.Command("get", short, func(ctx context.Context, path string, t *admin.Target) error {
		if recursive {
			r, err := Get(ctx, t, true)
			if err != nil {
				return err
			}
			return printCounts(path, r, asJSON)
		}
		name, err := Of(ctx, t)
		switch {
		case err != nil:
			return err
		case asJSON:
			return output.JSONLine(path, map[string]string{"class": name})
		}
		fmt.Printf("%s: %s\n", path, output.Printable(name))
		return nil
	})
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "count everything below directories")
	target.AddJSONFlag(c, &asJSON)
	return c
}

func printCounts(path string, r *wire.GoalReply, asJSON bool) error {
	if asJSON {
		return output.JSONLine(path, map[string]map[string]uint64{"files": r.Files, "dirs": r.Dirs})
	}
	fmt.Printf("%s:\n", path)
	w := output.Table(os.Stdout)
	for _, name := range Names(r.Files) {
		fmt.Fprintf(w, " files with class %s:\t%10d\n", output.Printable(name), r.Files[name])
	}
	for _, name := range Names(r.Dirs) {
		fmt.Fprintf(w, " directories with class %s:\t%10d\n", output.Printable(name), r.Dirs[name])
	}
	return w.Flush()
}

// SetArchive archives the files of a tree, or returns them to the state keep.
func SetArchive(ctx context.Context, t *admin.Target, archive bool) (*wire.GoalReply, error) {
	return attrs.ChangeTree(ctx, t, "marking files", true, func(progress func(uint64)) (*wire.GoalReply, error) {
		return t.SetArchive(ctx, archive, progress)
	})
}

// CountArchived counts the files of a tree by wire.StateKeep and wire.StateArchive.
func CountArchived(ctx context.Context, t *admin.Target) (*wire.GoalReply, error) {
	r, err := walk("counting", func(progress func(uint64)) (*wire.GoalReply, error) {
		return t.CheckArchive(ctx, progress)
	})
	if err == nil {
		attrs.WarnUnlisted(r)
	}
	return r, err
}

func archiveCommand() *cobra.Command {
	c := &cobra.Command{Use: "archive", Short: "archive files now, take them out of the archive, or count them"}
	c.AddCommand(
		markCommand("set", "archive files, and all below directories, whatever their age", true),
		markCommand("clear", "return files, and all below directories, to the state keep", false),
		countCommand())
	return c
}

func countCommand() *cobra.Command {
	var asJSON bool
	const short = "count the files that are archived"
	c := target.Command("get", short, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := CountArchived(ctx, t)
		if err != nil {
			return err
		}
		archived, kept := r.Files[wire.StateArchive], r.Files[wire.StateKeep]
		if asJSON {
			return output.JSONLine(path, map[string]uint64{"archived": archived, "not_archived": kept})
		}
		fmt.Printf("%s: %d archived, %d not archived\n", path, archived, kept)
		return nil
	})
	target.AddJSONFlag(c, &asJSON)
	return c
}

func markCommand(use, short string, archive bool) *cobra.Command {
	var asJSON bool
	c := target.Command(use, short, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := SetArchive(ctx, t, archive)
		if err != nil && r.Changed == 0 {
			return err
		}
		return errors.Join(err, attrs.PrintChange(path, "archive mark", r, asJSON))
	})
	target.AddJSONFlag(c, &asJSON)
	return c
}
