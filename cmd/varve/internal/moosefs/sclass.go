package moosefs

import (
	"context"
	"fmt"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/wire"
)

// The tools for the storage class of files, and for their archive mark. As in MooseFS 3, those that get and copy a goal
// are the same as those for a class.

var (
	getClassCommand = newTool("show the goal or storage class of files and directories",
		syntax{use: "PATH...", least: 1, numbers: true, recursive: true}, getClass)
	setClassCommand = newTool("set the storage class of files and directories",
		syntax{use: "CLASS PATH...", least: 2, numbers: true, recursive: true}, func(m *call, args []string) error {
			m.setClass(args[1:], wire.ClassTreeArgs{Class: args[0]}, false)
			return nil
		})
	exchangeClassCommand = newTool("set the storage class of what has a certain one",
		syntax{use: "FROM TO PATH...", least: 3, numbers: true, recursive: true}, exchangeClass)
	copyClassCommand = newTool("give files and directories the goal or storage class of the first one",
		syntax{use: "FROM PATH...", least: 2, numbers: true, recursive: true}, copyClass)

	checkArchiveCommand = newTool("count the files that are archived, and all below directories",
		syntax{use: "PATH...", least: 1, numbers: true}, checkArchive)
	setArchiveCommand = newTool("archive files, and all below directories",
		syntax{use: "PATH...", least: 1, numbers: true}, markArchive(true))
	clearArchiveCommand = newTool("take files, and all below directories, out of the archive",
		syntax{use: "PATH...", least: 1, numbers: true}, markArchive(false))
)

func getClass(m *call, paths []string) error {
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		if !m.recursive {
			_, err := showClass(ctx, path, t)
			return err
		}
		r, err := classes.Get(ctx, t, true)
		if err != nil {
			return err
		}
		fmt.Printf("%s:\n", path)
		m.printRows(0, append(classRows("files", r.Files), classRows("directories", r.Dirs)...))
		return nil
	})
	return nil
}

func showClass(ctx context.Context, path string, t *admin.Target) (string, error) {
	name, err := classes.Of(ctx, t)
	switch {
	case err != nil:
		return "", err
	case classes.IsGoal(name):
		fmt.Printf("%s: %s\n", path, name)
	default:
		fmt.Printf("%s: '%s'\n", path, output.Escape(name))
	}
	return name, nil
}

func classRows(kind string, counts map[string]uint64) (rows []countRow) {
	for _, name := range classes.Names(counts) {
		label := fmt.Sprintf("%-30s '%s' : ", kind+" with storage class", output.Escape(name))
		if classes.IsGoal(name) {
			label = fmt.Sprintf("%-30s %s : ", kind+" with goal", name)
		}
		rows = append(rows, countRow{label, counts[name]})
	}
	return rows
}

func exchangeClass(m *call, args []string) error {
	if args[0] == "" { // which would mean any class
		return fmt.Errorf("no such storage class: %q", args[0])
	}
	m.setClass(args[2:], wire.ClassTreeArgs{Only: args[0], Class: args[1]}, false)
	return nil
}

func copyClass(m *call, paths []string) error {
	var name string
	m.each(paths[:1], filesAndDirs, func(ctx context.Context, path string, t *admin.Target) (err error) {
		name, err = showClass(ctx, path, t)
		return err
	})
	if !m.failed {
		m.setClass(paths[1:], wire.ClassTreeArgs{Class: name}, classes.IsGoal(name))
	}
	return nil
}

// setClass sets the class of each path, and warns once if a named class cannot be met. asGoal: the output calls it so.
func (m *call) setClass(paths []string, args wire.ClassTreeArgs, asGoal bool) {
	args.Recursive = m.recursive
	checked := classes.IsGoal(args.Class) && (args.Only == "" || classes.IsGoal(args.Only))
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		if !checked {
			known, err := classes.List(ctx, t)
			if err != nil {
				return err
			}
			c, err := classes.Resolve(known, &args)
			if err != nil {
				return err
			}
			classes.WarnShortfalls(c)
			checked = true
		}
		r, err := classes.Set(ctx, t, args)
		if err != nil && r.Changed == 0 {
			return err
		}
		noun, done := "storage class", "storage class: '"+output.Escape(args.Class)+"'"
		if asGoal {
			noun, done = "goal", "goal: "+args.Class
		}
		if r.Changed == 0 && args.Only != "" {
			done = noun + " not changed"
		}
		m.printChange(path, noun, goalAttribute.label, done, r)
		return err
	})
}

func checkArchive(m *call, paths []string) error {
	m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := classes.CountArchived(ctx, t)
		if err != nil {
			return err
		}
		switch archived, kept := r.Files[wire.StateArchive], r.Files[wire.StateKeep]; {
		case archived == 1 && kept == 0:
			fmt.Printf("%s: all chunks are archived\n", path)
		case archived == 0 && kept == 1:
			fmt.Printf("%s: all chunks are not archived\n", path)
		default:
			fmt.Printf("%s:\n", path)
			m.printRows(36, []countRow{
				{"files with all chunks archived:", archived},
				{"files with all chunks not archived:", kept},
				{"files partially archived:", 0},
				{"archived chunks:", r.Chunks[wire.StateArchive]},
				{"not archived chunks:", r.Chunks[wire.StateKeep]},
			})
		}
		return nil
	})
	return nil
}

func markArchive(archive bool) func(m *call, paths []string) error {
	return func(m *call, paths []string) error {
		m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
			r, err := classes.SetArchive(ctx, t, archive)
			if err != nil && r.Changed == 0 {
				return err
			}
			fmt.Printf("%s:\n", path)
			m.printRows(30, []countRow{
				{"chunks changed:", r.Chunks[wire.ChunksChanged]},
				{"chunks not changed:", r.Chunks[wire.ChunksUnchanged]},
				{"files with permission denied:", r.Denied},
			})
			return err
		})
		return nil
	}
}
