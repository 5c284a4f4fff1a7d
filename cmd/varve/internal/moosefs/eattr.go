package moosefs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// mfsgeteattr(1) and its kin. MooseFS calls the flags extra attributes.

var getFlagsCommand = newTool("show extra attributes of files and directories", syntax{use: "PATH...", least: 1, numbers: true, recursive: true},
	func(m *call, paths []string) error {
		m.each(paths, allKinds, func(ctx context.Context, path string, t *admin.Target) error {
			r, err := attrs.Flags.Ask(ctx, t, m.recursive)
			if err != nil {
				return err
			}
			if !m.recursive {
				_, err = showFlags(path, r)
				return err
			}
			fmt.Printf("%s:\n", path)
			counts := attrs.CountFlags(r)
			for _, name := range inode.ExtraNames() {
				fmt.Printf(" not directory nodes with attribute %16s : %s\n", name, m.numbers.Column(counts.Files[name], output.InPieces))
				fmt.Printf(" directories with attribute         %16s : %s\n", name, m.numbers.Column(counts.Dirs[name], output.InPieces))
			}
			return nil
		})
		return nil
	})

// showFlags prints the flags of the only inode of a reply.
func showFlags(path string, r *wire.GoalReply) (uint32, error) {
	value, err := attrs.OneValue(r)
	if err == nil {
		fmt.Printf("%s: %s\n", path, attrs.Flags.Text(value))
	}
	return value, err
}

// changeFlagsCommand is mfsseteattr, or mfsdeleattr with clears.
func changeFlagsCommand(short, verb string, clears bool) func(string) *cobra.Command {
	return func(name string) *cobra.Command {
		var names []string
		c := newTool(short, syntax{use: "-f ATTRIBUTE... PATH...", least: 1, numbers: true, recursive: true}, func(m *call, paths []string) error {
			if len(names) == 0 {
				return errors.New("no attribute(s) to " + verb + "; there are " + strings.Join(inode.ExtraNames(), ", "))
			}
			flags, err := attrs.ParseFlags(strings.Join(names, ","))
			if err != nil {
				return err
			}
			change := attrs.ChangeFlags(flags, 0)
			if clears {
				change = attrs.ChangeFlags(0, flags)
			}
			m.changeFlags(paths, change)
			return nil
		})(name)
		c.Flags().StringArrayVarP(&names, "flag", "f", nil, "attribute to "+verb+", can be given several times: "+strings.Join(inode.ExtraNames(), ", "))
		return c
	}
}

var copyFlagsCommand = newTool("give files and directories the extra attributes of the first one", syntax{use: "FROM PATH...", least: 2, numbers: true, recursive: true},
	func(m *call, paths []string) error {
		var change wire.TreeArgs
		m.each(paths[:1], allKinds, func(ctx context.Context, path string, t *admin.Target) error {
			r, err := attrs.Flags.Ask(ctx, t, false)
			if err != nil {
				return err
			}
			value, err := showFlags(path, r)
			change = attrs.Flags.Args(value)
			return err
		})
		if !m.failed {
			m.changeFlags(paths[1:], change)
		}
		return nil
	})

// attrs.ChangeFlags changes the flags of each path.
func (m *call) changeFlags(paths []string, args wire.TreeArgs) {
	args.Recursive = m.recursive
	m.each(paths, allKinds, func(ctx context.Context, path string, t *admin.Target) error {
		r, err := attrs.SetTree(ctx, t, "setting the attributes", args)
		switch {
		case err != nil && r.Changed == 0:
			return err
		case m.recursive:
			fmt.Printf("%s:\n", path)
			fmt.Printf(" inodes with attributes changed:     %s\n", m.numbers.Column(r.Changed, output.InPieces))
			fmt.Printf(" inodes with attributes not changed: %s\n", m.numbers.Column(r.Unchanged, output.InPieces))
			fmt.Printf(" inodes with permission denied:      %s\n", m.numbers.Column(r.Denied, output.InPieces))
		case r.Changed > 0:
			fmt.Printf("%s: attribute(s) changed\n", path)
		default:
			fmt.Printf("%s: attribute(s) not changed\n", path)
		}
		return err
	})
}
