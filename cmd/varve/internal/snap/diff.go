package snap

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

func diffCommand() *cobra.Command {
	const short = "list what was added, removed, changed or renamed since a snapshot"
	const long = `It compares DIR in snapshot NAME with DIR in snapshot OTHER, or as it is now. You see the names that you could have
listed at these times.`
	var asJSON, null bool
	c := dirCommand("diff DIR NAME [OTHER]", short, long, cobra.RangeArgs(2, 3), func(c *call) error {
		list, err := c.list(false)
		if err != nil {
			return err
		}
		from, to, err := diffSides(list, c.args)
		if err != nil {
			return err
		}
		changes, err := target.Await(c.ctx, func(ctx context.Context) (all []wire.SnapChange, err error) {
			err = c.DiffSnaps(ctx, from, to, func(x wire.SnapChange) { all = append(all, x) })
			return all, err
		})
		if err != nil {
			return err
		}
		return printChanges(c.out, changes, asJSON, null)
	})
	c.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each change")
	c.Flags().BoolVarP(&null, "null", "0", false, "end each word and path with NUL; 'renamed' has the old path and the new")
	c.MarkFlagsMutuallyExclusive("json", "null")
	return c
}

// diffSides finds one or two snapshots. Nested roots may have the same names, so it looks for a root that has both.
func diffSides(list *wire.SnapList, names []string) (from, to inode.SnapID, err error) {
	var ids [2]inode.SnapID
	for i, name := range names {
		s, err := named(list, name)
		if err != nil {
			return 0, 0, err
		}
		ids[i] = s.ID
	}
	for _, s := range list.Snaps {
		if len(names) == 2 && s.Name == names[0] {
			if other := namedOf(list, names[1], s.Of); other != nil {
				return s.ID, other.ID, nil
			}
		}
	}
	return ids[0], ids[1], nil
}

func printChanges(out io.Writer, changes []wire.SnapChange, asJSON, null bool) error {
	order := []string{wire.SnapRemoved, wire.SnapAdded, wire.SnapRenamed, wire.SnapChanged}
	slices.SortFunc(changes, func(a, b wire.SnapChange) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), slices.Index(order, a.What)-slices.Index(order, b.What))
	})
	w := bufio.NewWriter(out)
	lines := json.NewEncoder(w)
	for _, x := range slices.Compact(changes) {
		shown := func(path string) string {
			if x.Dir {
				path += "/"
			}
			return output.Printable(path)
		}
		switch {
		case asJSON:
			if err := lines.Encode(x); err != nil {
				return err
			}
		case null && x.From != "":
			fmt.Fprintf(w, "%s\x00%s\x00%s\x00", x.What, x.From, x.Path)
		case null:
			fmt.Fprintf(w, "%s\x00%s\x00", x.What, x.Path)
		case x.From != "":
			fmt.Fprintf(w, "%-8s %s -> %s\n", x.What, shown(x.From), shown(x.Path))
		default:
			fmt.Fprintf(w, "%-8s %s\n", x.What, shown(x.Path))
		}
	}
	return w.Flush()
}
