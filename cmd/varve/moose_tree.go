package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// mooseValue is what tools of MooseFS get, set and copy, and their words for it.
type mooseValue struct {
	treeValue
	label int                                // width of "inodes with NOUN not changed:"
	set   func(value uint32) string          // what is printed when it was set
	row   func(kind string, v uint32) string // of a table of counts
}

// A tree is walked, as in MooseFS: the counters that directories have pass over files whose first name is elsewhere.
var mooseGoalValue = mooseValue{
	treeValue: treeValue{noun: "goal", text: number, parse: goalArgs, args: setGoal, get: countGoals},
	label:     40,
	set:       func(v uint32) string { return "goal: " + number(v) },
	row:       func(kind string, v uint32) string { return fmt.Sprintf(" %-21s%11d :", kind+" with goal", v) },
}

// mooseClassValue is for storage classes. There are those whose names are the goals.
var mooseClassValue = mooseValue{
	treeValue: treeValue{noun: "storage class", text: number, parse: classArgs, args: setGoal, get: countGoals},
	label:     40,
	set:       func(v uint32) string { return "storage class: '" + number(v) + "'" },
	row:       mooseGoalValue.row,
}

func countGoals(ctx context.Context, t *admin.Target, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
	if !recursive {
		return t.GetGoal(ctx, false) // which mounts and masters of earlier versions know
	}
	return countListable(ctx, t, wire.CountGoals, true, progress)
}

func classArgs(text string) (wire.TreeArgs, error) {
	goal, err := parseGoal(strings.TrimSpace(text))
	if err != nil {
		return wire.TreeArgs{}, fmt.Errorf("no such storage class: %q; there are %d to %d, that many copies on any chunkservers", text, inode.GoalMin, inode.GoalMax)
	}
	return goalValue.args(uint32(goal)), nil
}

var mooseTrashValue = mooseValue{
	treeValue: treeValue{noun: "trashtime", text: number, parse: trashValue.parse, args: trashValue.args, get: trashValue.get},
	label:     36,
	set:       number,
	row:       func(kind string, v uint32) string { return fmt.Sprintf(" %-26s%12d :", kind+" with trashtime", v) },
}

// mooseRetentionValue is the trash time as MooseFS 4 has it, in hours.
var mooseRetentionValue = mooseValue{
	treeValue: treeValue{
		noun: "trash retention", text: retention, args: trashValue.args, get: trashValue.get,
		parse: func(text string) (wire.TreeArgs, error) { return trashArgs(text, time.Hour) },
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
func (v *mooseValue) show(m *mooseRun, path string, r *wire.GoalReply) error {
	if !m.recursive {
		value, err := oneValue(r)
		if err == nil {
			fmt.Printf("%s: %s\n", path, v.text(value))
		}
		return err
	}
	fmt.Printf("%s:\n", path)
	for _, kind := range []struct {
		name   string
		counts map[string]uint64
	}{{"files", r.Files}, {"directories", r.Dirs}} {
		for _, c := range byValue(kind.counts) {
			fmt.Printf("%s %s\n", v.row(kind.name, c.value), m.numbers.column(c.count, inPieces))
		}
	}
	return nil
}

// getter is mfsgetgoal and the like.
func (v *mooseValue) getter() func(string) *cobra.Command {
	return mooseNamed("show the "+v.noun+" of files and directories", mooseArgs{use: "PATH...", least: 1, numbers: true, recursive: true}, v.getTool)
}

func (v *mooseValue) getTool(m *mooseRun, paths []string) error {
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := v.ask(ctx, t, m.recursive)
		if err != nil {
			return err
		}
		return v.show(m, path, r)
	})
	return nil
}

// setter is mfssetgoal and the like.
func (v *mooseValue) setter(value string) func(string) *cobra.Command {
	return mooseNamed("set the "+v.noun+" of files and directories", mooseArgs{use: value + " PATH...", least: 2, numbers: true, recursive: true}, v.setTool)
}

func (v *mooseValue) setTool(m *mooseRun, args []string) error {
	change, err := v.parse(args[0])
	if err == nil {
		v.change(m, args[1:], change)
	}
	return err
}

// copier is mfscopygoal and the like: the first path has the value for the others.
func (v *mooseValue) copier() func(string) *cobra.Command {
	return mooseNamed("give files and directories the "+v.noun+" of the first one", mooseArgs{use: "FROM PATH...", least: 2, numbers: true, recursive: true}, v.copyTool)
}

func (v *mooseValue) copyTool(m *mooseRun, paths []string) error {
	var change wire.TreeArgs
	m.each(paths[:1], filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := v.ask(ctx, t, false)
		if err != nil {
			return err
		}
		value, err := oneValue(r)
		if err != nil {
			return err
		}
		change = v.args(value)
		fmt.Printf("%s: %s\n", path, v.text(value))
		return nil
	})
	if !m.failed {
		v.change(m, paths[1:], change)
	}
	return nil
}

// exchanger is mfsxchgsclass: it changes only what has the first of two values.
func (v *mooseValue) exchanger() func(string) *cobra.Command {
	return mooseNamed("set the "+v.noun+" of what has a certain one", mooseArgs{use: "FROM TO PATH...", least: 3, numbers: true, recursive: true}, v.exchangeTool)
}

func (v *mooseValue) exchangeTool(m *mooseRun, args []string) error {
	from, err := v.parse(args[0])
	if err != nil {
		return err
	}
	change, err := v.parse(args[1])
	if err != nil {
		return err
	}
	old := uint32(from.Goal)
	change.Least, change.Most = &old, &old
	v.change(m, args[2:], change)
	return nil
}

// change sets a value of each path.
func (v *mooseValue) change(m *mooseRun, paths []string, args wire.TreeArgs) {
	args.Recursive = m.recursive
	value := uint32(args.Goal)
	if args.Trash != nil {
		value = *args.Trash
	}
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := setTree(ctx, t, "setting the "+v.noun, args)
		switch {
		case err != nil && r.Changed == 0:
			return err
		case m.recursive:
			fmt.Printf("%s:\n", path)
			for _, row := range []struct {
				label string
				count uint64
			}{
				{"inodes with " + v.noun + " changed:", r.Changed},
				{"inodes with " + v.noun + " not changed:", r.Unchanged},
				{"inodes with permission denied:", r.Denied},
			} {
				fmt.Printf(" %-*s%s\n", v.label-1, row.label, m.numbers.column(row.count, inPieces))
			}
		case r.Changed > 0 || args.Most == nil:
			fmt.Printf("%s: %s\n", path, v.set(value))
		default:
			fmt.Printf("%s: %s not changed\n", path, v.noun)
		}
		return err
	})
}

// mooseListClasses is mfslistsclass [-l] [PATH].
func mooseListClasses(name string) *cobra.Command {
	var long bool
	c := mooseNamed("list the storage classes", mooseArgs{use: "[PATH]"}, func(m *mooseRun, paths []string) error {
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
