package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// flagsValue are the flags of an inode as one number.
var flagsValue = treeValue{
	noun: "flags",
	text: func(v uint32) string { return inode.Extra(v).String() },
	args: func(v uint32) wire.TreeArgs { return changeFlags(inode.Extra(v), ^inode.Extra(v)) },
	get: func(ctx context.Context, t *admin.Target, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
		return countListable(ctx, t, wire.CountFlags, recursive, progress)
	},
}

func changeFlags(set, reset inode.Extra) wire.TreeArgs {
	return wire.TreeArgs{Flags: &wire.FlagChange{Set: set, Clear: reset}}
}

// typedFlags is parseFlags in any letter case, which the tools of MooseFS refuse.
func typedFlags(text string) (inode.Extra, error) { return parseFlags(strings.ToLower(text)) }

// parseFlags reads names with commas between them.
func parseFlags(text string) (flags inode.Extra, err error) {
	for name := range strings.SplitSeq(text, ",") {
		flag := inode.ExtraNamed(strings.TrimSpace(name))
		if flag == 0 {
			return 0, fmt.Errorf("flag %q: there are %s", name, strings.Join(inode.ExtraNames(), ", "))
		}
		flags |= flag
	}
	return flags, nil
}

func flagsCommand() *cobra.Command {
	c := &cobra.Command{Use: "flags", Short: "show and set flags of files and directories, such as immutable"}
	set, clear := flagsValue, flagsValue
	set.parse = func(text string) (wire.TreeArgs, error) {
		flags, err := typedFlags(text)
		return changeFlags(flags, 0), err
	}
	clear.parse = func(text string) (wire.TreeArgs, error) {
		flags, err := typedFlags(text)
		return changeFlags(0, flags), err
	}
	names := strings.Join(inode.ExtraNames(), ", ")
	c.AddCommand(
		flagsGetCommand(),
		set.setCommand("FLAG[,FLAG]", "set some of the flags "+names),
		clear.changeCommand("clear FLAG[,FLAG] PATH...", "clear some of the flags "+names, func(_ *pathFinder, arg string) (wire.TreeArgs, error) { return clear.parse(arg) }),
		flagsValue.copyCommand("give files and directories the flags of the first one"),
	)
	return c
}

// flagCounts says how many files and directories have a flag.
type flagCounts struct {
	Files map[string]uint64 `json:"files"` // and all else that is no directory
	Dirs  map[string]uint64 `json:"dirs"`
}

// countFlags takes apart the counts of sets of flags.
func countFlags(r *wire.GoalReply) flagCounts {
	sum := func(counts map[string]uint64) map[string]uint64 {
		flags := map[string]uint64{}
		for _, c := range byValue(counts) {
			for _, name := range inode.Extra(c.value).Names() {
				flags[name] += c.count
			}
		}
		return flags
	}
	return flagCounts{Files: sum(r.Files), Dirs: sum(r.Dirs)}
}

func flagsGetCommand() *cobra.Command {
	var recursive, asJSON bool
	c := pathTool("get", "show the flags of files and directories", func(ctx context.Context, path string, t *admin.Target) error {
		r, err := flagsValue.ask(ctx, t, recursive)
		if err != nil {
			return err
		}
		if recursive {
			return printFlagCounts(path, countFlags(r), asJSON)
		}
		value, err := oneValue(r)
		switch {
		case err != nil:
			return err
		case asJSON:
			return printLine(path, map[string][]string{"flags": inode.Extra(value).Names()})
		}
		fmt.Printf("%s: %s\n", path, flagsValue.text(value))
		return nil
	})
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "count those of everything below directories")
	addJSONFlag(c, &asJSON)
	return c
}

func printFlagCounts(path string, counts flagCounts, asJSON bool) error {
	if asJSON {
		return printLine(path, counts)
	}
	fmt.Printf("%s:\n", path)
	for _, name := range inode.ExtraNames() {
		if f, d := counts.Files[name], counts.Dirs[name]; f+d > 0 {
			fmt.Printf(" %-12s %12d files %12d directories\n", name+":", f, d)
		}
	}
	return nil
}
