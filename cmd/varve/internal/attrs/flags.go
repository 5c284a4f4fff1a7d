package attrs

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Flags are the flags of an inode as one number.
var Flags = Value{
	Noun: "flags",
	Text: func(v uint32) string { return inode.Extra(v).String() },
	Args: func(v uint32) wire.TreeArgs { return ChangeFlags(inode.Extra(v), ^inode.Extra(v)) },
	Get: func(ctx context.Context, t *admin.Target, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
		return CountListable(ctx, t, wire.CountFlags, recursive, progress)
	},
}

// ChangeFlags is the change that sets some flags and clears others.
func ChangeFlags(set, reset inode.Extra) wire.TreeArgs {
	return wire.TreeArgs{Flags: &wire.FlagChange{Set: set, Clear: reset}}
}

// typedFlags is ParseFlags in any letter case, which the tools of MooseFS refuse.
func typedFlags(text string) (inode.Extra, error) { return ParseFlags(strings.ToLower(text)) }

// ParseFlags reads names with commas between them.
func ParseFlags(text string) (flags inode.Extra, err error) {
	for name := range strings.SplitSeq(text, ",") {
		flag := inode.ExtraNamed(strings.TrimSpace(name))
		if flag == 0 {
			return 0, fmt.Errorf("flag %q: there are %s", name, strings.Join(inode.ExtraNames(), ", "))
		}
		flags |= flag
	}
	return flags, nil
}

// FlagsCommand is 'varve flags'.
func FlagsCommand() *cobra.Command {
	c := &cobra.Command{Use: "flags", Short: "show and set flags of files and directories, such as immutable"}
	set, clear := Flags, Flags
	set.Parse = func(text string) (wire.TreeArgs, error) {
		flags, err := typedFlags(text)
		return ChangeFlags(flags, 0), err
	}
	clear.Parse = func(text string) (wire.TreeArgs, error) {
		flags, err := typedFlags(text)
		return ChangeFlags(0, flags), err
	}
	names := strings.Join(inode.ExtraNames(), ", ")
	c.AddCommand(
		flagsGetCommand(),
		set.setCommand("FLAG[,FLAG]", "set some of the flags "+names),
		clear.changeCommand("clear FLAG[,FLAG] PATH...", "clear some of the flags "+names, func(_ *target.Finder, arg string) (wire.TreeArgs, error) { return clear.Parse(arg) }),
		Flags.copyCommand("give files and directories the flags of the first one"),
	)
	return c
}

// FlagCounts says how many files and directories have a flag.
type FlagCounts struct {
	Files map[string]uint64 `json:"files"` // and all else that is no directory
	Dirs  map[string]uint64 `json:"dirs"`
}

// CountFlags takes apart the counts of sets of flags.
func CountFlags(r *wire.GoalReply) FlagCounts {
	sum := func(counts map[string]uint64) map[string]uint64 {
		flags := map[string]uint64{}
		for _, c := range ByValue(counts) {
			for _, name := range inode.Extra(c.Value).Names() {
				flags[name] += c.Count
			}
		}
		return flags
	}
	return FlagCounts{Files: sum(r.Files), Dirs: sum(r.Dirs)}
}

func flagsGetCommand() *cobra.Command {
	var recursive, asJSON bool
	c := target.Command("get", "show the flags of files and directories", func(ctx context.Context, path string, t *admin.Target) error {
		r, err := Flags.Ask(ctx, t, recursive)
		if err != nil {
			return err
		}
		if recursive {
			return printFlagCounts(path, CountFlags(r), asJSON)
		}
		value, err := OneValue(r)
		switch {
		case err != nil:
			return err
		case asJSON:
			return output.JSONLine(path, map[string][]string{"flags": inode.Extra(value).Names()})
		}
		fmt.Printf("%s: %s\n", path, Flags.Text(value))
		return nil
	})
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "count those of everything below directories")
	target.AddJSONFlag(c, &asJSON)
	return c
}

func printFlagCounts(path string, counts FlagCounts, asJSON bool) error {
	if asJSON {
		return output.JSONLine(path, counts)
	}
	fmt.Printf("%s:\n", path)
	for _, name := range inode.ExtraNames() {
		if f, d := counts.Files[name], counts.Dirs[name]; f+d > 0 {
			fmt.Printf(" %-12s %12d files %12d directories\n", name+":", f, d)
		}
	}
	return nil
}
