package moosefs

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// attribute is what tools of MooseFS get, set and copy, and their words for it.
type attribute struct {
	attrs.Value
	label int                                // width of "inodes with NOUN not changed:"
	set   func(value uint32) string          // what is printed when it was set
	row   func(kind string, v uint32) string // of a table of counts
}

// goalAttribute is only set here: the tools that get and copy a goal are those for a storage class.
var goalAttribute = attribute{
	Value: attrs.Goal,
	label: 40,
	set:   func(v uint32) string { return "goal: " + attrs.Number(v) },
}

var trashTimeAttribute = attribute{
	Value: attrs.Value{
		Noun: "trashtime", Text: attrs.Number, Parse: parseTrashTime,
		Args: attrs.TrashTime.Args, Get: attrs.TrashTime.Get,
	},
	label: 36,
	set:   attrs.Number,
	row:   func(kind string, v uint32) string { return fmt.Sprintf(" %-26s%12d :", kind+" with trashtime", v) },
}

var inYears = regexp.MustCompile(`(?i)\d\s*y`)

// parseTrashTime refuses years, as mfssettrashtime of MooseFS does.
func parseTrashTime(text string) (wire.TreeArgs, error) {
	if inYears.MatchString(text) {
		return wire.TreeArgs{}, fmt.Errorf("trash time %q: the longest unit of this tool is the week, as in 52w", text)
	}
	return attrs.TrashArgs(text, time.Second)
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

// getter is mfsgettrashtime and the like.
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

// copier is mfscopytrashtime and the like: the first path has the value for the others.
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

// change sets a value of each path.
func (v *attribute) change(m *call, paths []string, args wire.TreeArgs) {
	args.Recursive = m.recursive
	value := uint32(args.Goal)
	if args.Trash != nil {
		value = *args.Trash
	}
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := attrs.SetTree(ctx, t, "setting the "+v.Noun, args)
		if err != nil && r.Changed == 0 {
			return err
		}
		done := v.set(value)
		if r.Changed == 0 && args.Most != nil {
			done = v.Noun + " not changed"
		}
		m.printChange(path, v.Noun, v.label, done, r)
		return err
	})
}

// printChange prints the counts of a tree, behind labels of that width, or else the line done.
func (m *call) printChange(path, noun string, width int, done string, r *wire.GoalReply) {
	if !m.recursive {
		fmt.Printf("%s: %s\n", path, done)
		return
	}
	fmt.Printf("%s:\n", path)
	m.printRows(width-1, []countRow{
		{"inodes with " + noun + " changed:", r.Changed},
		{"inodes with " + noun + " not changed:", r.Unchanged},
		{"inodes with permission denied:", r.Denied},
	})
}

// countRow is a line of a table of counts.
type countRow struct {
	label string
	count uint64
}

func (m *call) printRows(width int, rows []countRow) {
	for _, row := range rows {
		fmt.Printf(" %-*s%s\n", width, row.label, m.numbers.Column(row.count, output.InPieces))
	}
}
