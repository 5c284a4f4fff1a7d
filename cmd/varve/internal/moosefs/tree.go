package moosefs

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// attribute is what tools of MooseFS get, set and copy, and their words for it.
type attribute struct {
	attrs.Value
	label int                                // width of "inodes with NOUN not changed:"
	set   func(value uint32) string          // what is printed when it was set
	row   func(kind string, v uint32) string // of a table of counts
}

// A tree is walked, as in MooseFS: the counters that directories have pass over files whose first name is elsewhere.
var goalAttribute = attribute{
	Value: attrs.Value{Noun: "goal", Text: attrs.Number, Parse: attrs.GoalArgs, Args: attrs.SetGoal, Get: countGoals},
	label: 40,
	set:   func(v uint32) string { return "goal: " + attrs.Number(v) },
	row:   func(kind string, v uint32) string { return fmt.Sprintf(" %-21s%11d :", kind+" with goal", v) },
}

// classAttribute is for storage classes. There are those whose names are the goals.
var classAttribute = attribute{
	Value: attrs.Value{Noun: "storage class", Text: attrs.Number, Parse: classArgs, Args: attrs.SetGoal, Get: countGoals},
	label: 40,
	set:   func(v uint32) string { return "storage class: '" + attrs.Number(v) + "'" },
	row:   goalAttribute.row,
}

func countGoals(ctx context.Context, t *admin.Target, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
	if !recursive {
		return t.GetGoal(ctx, false) // which mounts and masters of earlier versions know
	}
	return attrs.CountListable(ctx, t, wire.CountGoals, true, progress)
}

func classArgs(text string) (wire.TreeArgs, error) {
	goal, err := attrs.ParseGoal(strings.TrimSpace(text))
	if err != nil {
		return wire.TreeArgs{}, fmt.Errorf("no such storage class: %q; there are %d to %d, that many copies on any chunkservers", text, inode.GoalMin, inode.GoalMax)
	}
	return attrs.Goal.Args(uint32(goal)), nil
}

var trashTimeAttribute = attribute{
	Value: attrs.Value{Noun: "trashtime", Text: attrs.Number, Parse: attrs.TrashTime.Parse, Args: attrs.TrashTime.Args, Get: attrs.TrashTime.Get},
	label: 36,
	set:   attrs.Number,
	row:   func(kind string, v uint32) string { return fmt.Sprintf(" %-26s%12d :", kind+" with trashtime", v) },
}

// retentionAttribute is the trash time as MooseFS 4 has it, in hours.
var retentionAttribute = attribute{
	Value: attrs.Value{
		Noun: "trash retention", Text: retention, Args: attrs.TrashTime.Args, Get: attrs.TrashTime.Get,
		Parse: func(text string) (wire.TreeArgs, error) { return attrs.TrashArgs(text, time.Hour) },
	},
	label: 42,
	set:   retention,
	row: func(kind string, v uint32) string {
		return fmt.Sprintf(" %-29s%11d (%s) :", kind+" with trash retention", hours(v), period(v))
	},
}

// hours is a trash time as MooseFS 4 has it.
func hours(seconds uint32) uint32 { return uint32((uint64(seconds) + 3599) / 3600) }

func retention(seconds uint32) string { return fmt.Sprintf("%d (%s)", hours(seconds), period(seconds)) }

// period writes hours in the largest unit that fits, with one decimal place; ~ says that there would be more.
func period(seconds uint32) string {
	h := uint64(hours(seconds))
	for _, u := range []struct {
		size uint64
		name string
	}{{7 * 24, "w"}, {24, "d"}} {
		if h < u.size {
			continue
		}
		about, tenths := "", (h*10+u.size/2)/u.size
		if tenths*u.size != h*10 {
			about = "~"
		}
		return about + strconv.FormatFloat(float64(tenths)/10, 'f', -1, 64) + u.name
	}
	return strconv.FormatUint(h, 10) + "h"
}

// show prints the value of one path, or the table of a tree.
func (v *attribute) show(m *call, path string, r *wire.GoalReply) error {
	if !m.recursive {
		value, err := attrs.OneValue(r)
		if err == nil {
			fmt.Printf("%s: %s\n", path, v.Text(value))
		}
		return err
	}
	fmt.Printf("%s:\n", path)
	for _, kind := range []struct {
		name   string
		counts map[string]uint64
	}{{"files", r.Files}, {"directories", r.Dirs}} {
		for _, c := range attrs.ByValue(kind.counts) {
			fmt.Printf("%s %s\n", v.row(kind.name, c.Value), m.numbers.Column(c.Count, output.InPieces))
		}
	}
	return nil
}

// getter is mfsgetgoal and the like.
func (v *attribute) getter() func(string) *cobra.Command {
	return newTool("show the "+v.Noun+" of files and directories", syntax{use: "PATH...", least: 1, numbers: true, recursive: true}, v.getTool)
}

func (v *attribute) getTool(m *call, paths []string) error {
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := v.Ask(ctx, t, m.recursive)
		if err != nil {
			return err
		}
		return v.show(m, path, r)
	})
	return nil
}

// setter is mfssetgoal and the like.
func (v *attribute) setter(value string) func(string) *cobra.Command {
	return newTool("set the "+v.Noun+" of files and directories", syntax{use: value + " PATH...", least: 2, numbers: true, recursive: true}, v.setTool)
}

func (v *attribute) setTool(m *call, args []string) error {
	change, err := v.Parse(args[0])
	if err == nil {
		v.change(m, args[1:], change)
	}
	return err
}

// copier is mfscopygoal and the like: the first path has the value for the others.
func (v *attribute) copier() func(string) *cobra.Command {
	return newTool("give files and directories the "+v.Noun+" of the first one", syntax{use: "FROM PATH...", least: 2, numbers: true, recursive: true}, v.copyTool)
}

func (v *attribute) copyTool(m *call, paths []string) error {
	var change wire.TreeArgs
	m.each(paths[:1], filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := v.Ask(ctx, t, false)
		if err != nil {
			return err
		}
		value, err := attrs.OneValue(r)
		if err != nil {
			return err
		}
		change = v.Args(value)
		fmt.Printf("%s: %s\n", path, v.Text(value))
		return nil
	})
	if !m.failed {
		v.change(m, paths[1:], change)
	}
	return nil
}

// exchanger is mfsxchgsclass: it changes only what has the first of two values.
func (v *attribute) exchanger() func(string) *cobra.Command {
	return newTool("set the "+v.Noun+" of what has a certain one", syntax{use: "FROM TO PATH...", least: 3, numbers: true, recursive: true}, v.exchangeTool)
}

func (v *attribute) exchangeTool(m *call, args []string) error {
	from, err := v.Parse(args[0])
	if err != nil {
		return err
	}
	change, err := v.Parse(args[1])
	if err != nil {
		return err
	}
	old := uint32(from.Goal)
	change.Least, change.Most = &old, &old
	v.change(m, args[2:], change)
	return nil
}

// change sets a value of each path.
func (v *attribute) change(m *call, paths []string, args wire.TreeArgs) {
	args.Recursive = m.recursive
	value := uint32(args.Goal)
	if args.Trash != nil {
		value = *args.Trash
	}
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := attrs.SetTree(ctx, t, "setting the "+v.Noun, args)
		switch {
		case err != nil && r.Changed == 0:
			return err
		case m.recursive:
			fmt.Printf("%s:\n", path)
			for _, row := range []struct {
				label string
				count uint64
			}{
				{"inodes with " + v.Noun + " changed:", r.Changed},
				{"inodes with " + v.Noun + " not changed:", r.Unchanged},
				{"inodes with permission denied:", r.Denied},
			} {
				fmt.Printf(" %-*s%s\n", v.label-1, row.label, m.numbers.Column(row.count, output.InPieces))
			}
		case r.Changed > 0 || args.Most == nil:
			fmt.Printf("%s: %s\n", path, v.set(value))
		default:
			fmt.Printf("%s: %s not changed\n", path, v.Noun)
		}
		return err
	})
}

// listClassesCommand is mfslistsclass [-l] [PATH].
func listClassesCommand(name string) *cobra.Command {
	var long bool
	c := newTool("list the storage classes", syntax{use: "[PATH]"}, func(m *call, paths []string) error {
		if len(paths) == 0 {
			paths = []string{"."}
		}
		m.each(paths[:1], allKinds, func(ctx context.Context, _ string, t *admin.Target) error {
			if _, err := t.Cluster(ctx); err != nil {
				return err
			}
			for goal := inode.GoalMin; goal <= inode.GoalMax; goal++ {
				if !long {
					fmt.Println(goal)
					continue
				}
				labels := strings.TrimSuffix(strings.Repeat("[*] , ", goal), " , ")
				fmt.Printf("%d : %d ; admin_only: NO ; mode: STD ; create_labels: %s ; keep_labels: %s\n", goal, goal, labels, labels)
			}
			return nil
		})
		return nil
	})(name)
	c.Flags().BoolVarP(&long, "long", "l", false, "say what each class means")
	return c
}
