package attrs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// GoalCommand is 'varve goal'.
func GoalCommand() *cobra.Command {
	c := &cobra.Command{Use: "goal", Short: "show and set how many copies files have"}
	c.AddCommand(
		Goal.getCommand("show the goal of files and directories"),
		Goal.setCommand("GOAL", "set the number of copies, 1 to 9; 3+ raises what has fewer, 3- lowers what has more"),
		Goal.copyCommand("give files and directories the goal of the first one"),
	)
	return c
}

// TrashTimeCommand is 'varve trashtime'.
func TrashTimeCommand() *cobra.Command {
	c := &cobra.Command{Use: "trashtime", Short: "show and set how long removed files are kept"}
	c.AddCommand(
		TrashTime.getCommand("show how long files and directories are kept when they are removed"),
		TrashTime.setCommand("TIME", "set how long removed files are kept, as in 12h, 7d or 2w; 0: not at all; 7d+ raises what has less, 7d- lowers what has more"),
		TrashTime.copyCommand("give files and directories the trash time of the first one"),
	)
	return c
}

// getCommand shows the value of each path, or counts the values of all that is below it.
func (v *Value) getCommand(short string) *cobra.Command {
	var recursive, asJSON bool
	c := target.Command("get", short, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := v.Ask(ctx, t, recursive)
		if err != nil {
			return err
		}
		if recursive {
			return v.printCounts(path, r, asJSON)
		}
		value, err := OneValue(r)
		if err != nil {
			return err
		}
		name, err := v.className(ctx, t, value)
		switch {
		case err != nil:
			return err
		case asJSON && name != "":
			return output.JSONLine(path, struct {
				Goal  uint32 `json:"goal"`
				Class string `json:"class"`
			}{value, name})
		case asJSON:
			return output.JSONLine(path, map[string]uint32{v.field(): value})
		case name != "":
			fmt.Printf("%s: %s (class %s)\n", path, v.Text(value), output.Printable(name))
		default:
			fmt.Printf("%s: %s\n", path, v.Text(value))
		}
		return nil
	})
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "count everything below directories")
	target.AddJSONFlag(c, &asJSON)
	return c
}

// className returns the name of the storage class from which an inode has its value; "" if the value says it all.
func (v *Value) className(ctx context.Context, t *admin.Target, value uint32) (string, error) {
	if !v.ofClass {
		return "", nil
	}
	r, err := t.GetClass(ctx, false, nil)
	if errors.Is(err, status.Unsupported) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	for _, counts := range []map[string]uint64{r.Files, r.Dirs} {
		for name := range counts {
			if name != Number(value) {
				return name, nil
			}
		}
	}
	return "", nil
}

// field is the name of the value in JSON.
func (v *Value) field() string { return strings.ReplaceAll(v.Noun, " ", "") }

func (v *Value) printCounts(path string, r *wire.GoalReply, asJSON bool) error {
	if asJSON {
		return output.JSONLine(path, struct {
			Files map[string]uint64 `json:"files"`
			Dirs  map[string]uint64 `json:"dirs"`
		}{r.Files, r.Dirs})
	}
	fmt.Printf("%s:\n", path)
	for _, kind := range []struct {
		name   string
		counts map[string]uint64
	}{{"files", r.Files}, {"directories", r.Dirs}} {
		for _, c := range ByValue(kind.counts) {
			fmt.Printf(" %-11s with %s %s: %12d\n", kind.name, v.Noun, v.Text(c.Value), c.Count)
		}
	}
	return nil
}

// setCommand sets the value of each path.
func (v *Value) setCommand(argument, short string) *cobra.Command {
	return v.changeCommand("set "+argument+" PATH...", short, func(_ *target.Finder, arg string) (wire.TreeArgs, error) { return v.Parse(arg) })
}

// copyCommand gives paths the value of another one.
func (v *Value) copyCommand(short string) *cobra.Command {
	return v.changeCommand("copy FROM PATH...", short, func(p *target.Finder, arg string) (args wire.TreeArgs, err error) {
		err = p.With(arg, func(t *admin.Target) error {
			r, err := v.Ask(p.Context(), t, false)
			if err != nil {
				return err
			}
			value, err := OneValue(r)
			if err != nil {
				return err
			}
			args = v.Args(value)
			name, err := v.className(p.Context(), t, value)
			if name != "" {
				return fmt.Errorf("it has the class %q, which is more than a goal: use 'varve class set'", name)
			}
			return err
		})
		if err != nil {
			err = fmt.Errorf("%s: %w", output.Printable(arg), target.Reason(err, arg))
		}
		return args, err
	})
}

// changeCommand sets a value, which first makes of the first argument, for the paths behind that.
func (v *Value) changeCommand(use, short string, first func(*target.Finder, string) (wire.TreeArgs, error)) *cobra.Command {
	var recursive, asJSON bool
	c := &cobra.Command{Use: use, Short: short, Long: output.Sentence(short) + target.Help, Args: cobra.MinimumNArgs(2)}
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "set it for everything below directories")
	target.AddJSONFlag(c, &asJSON)
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, paths []string) error {
		find := target.NewFinder(c, s)
		defer find.Close()
		args, err := first(find, paths[0])
		if err != nil {
			return err
		}
		args.Recursive = recursive
		return target.Each(c, s, paths[1:], func(ctx context.Context, path string, t *admin.Target) error {
			r, err := SetTree(ctx, t, "setting the "+v.Noun, args)
			if err != nil && r.Changed == 0 {
				return err
			}
			return errors.Join(err, PrintChange(path, v.Noun, r, asJSON))
		})
	}
	return c
}

// PrintChange prints of how many inodes the noun was changed.
func PrintChange(path, noun string, r *wire.GoalReply, asJSON bool) error {
	if asJSON {
		return output.JSONLine(path, struct {
			Changed   uint64 `json:"changed"`
			Unchanged uint64 `json:"unchanged"`
			Denied    uint64 `json:"denied"`
		}{r.Changed, r.Unchanged, r.Denied})
	}
	width := len("inodes with " + noun + " not changed: ")
	fmt.Printf("%s:\n %-*s%12d\n", path, width, "inodes with "+noun+" changed:", r.Changed)
	fmt.Printf(" %-*s%12d\n", width, "inodes with "+noun+" not changed:", r.Unchanged)
	if r.Denied > 0 {
		fmt.Printf(" %-*s%12d\n", width, "inodes with permission denied:", r.Denied)
	}
	if r.AdminOnly > 0 {
		fmt.Println(" " + AdminOnly(r))
	}
	return nil
}

// AdminOnly says why some of a user's own inodes are denied.
func AdminOnly(r *wire.GoalReply) string {
	return fmt.Sprintf("denied because the old or the new class is admin-only: %d; ask an administrator", r.AdminOnly)
}

// SetTree sets something of a file or a tree and shows how far it is.
func SetTree(ctx context.Context, t *admin.Target, what string, args wire.TreeArgs) (*wire.GoalReply, error) {
	return ChangeTree(ctx, t, what, args.Recursive, func(progress func(uint64)) (*wire.GoalReply, error) {
		return t.Set(ctx, args, progress)
	})
}

// ChangeTree shows how far a change of a file or a tree is.
func ChangeTree(
	ctx context.Context, t *admin.Target, what string, recursive bool,
	change func(progress func(seen uint64)) (*wire.GoalReply, error),
) (*wire.GoalReply, error) {
	var seen, whole atomic.Uint64
	defer output.Progress(what, func() (uint64, uint64) { return seen.Load(), whole.Load() })()
	if recursive {
		if d, err := t.DirInfo(ctx); err == nil { // else the next question has the error, too
			whole.Store(d.Inodes + 1)
		}
	}
	return change(seen.Store)
}
