// Package snap implements 'varve snap', the commands for read-only snapshots. It has no state.
package snap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve snap'.
func Command() *cobra.Command {
	const short = "take and keep read-only snapshots of directories"
	c := &cobra.Command{Use: "snap", Short: short, Long: output.Sentence(short) +
		`A snapshot has a directory as it was at one moment. Read it in .snapshot/NAME, in that directory or any below it.
For a copy that you can change, make a clone with 'varve clone'.`}
	c.AddCommand(createCommand(), listCommand(), diffCommand(), restoreCommand(), removeCommand())
	c.AddCommand(scheduleCommand(), limitCommand(), holdCommand(), releaseCommand())
	return c
}

// call is one run of a command whose first argument is a directory.
type call struct {
	*admin.Target
	ctx    context.Context
	finder *target.Finder
	out    io.Writer
	dir    string
	args   []string // the others
}

// dirCommand makes such a command.
func dirCommand(use, short, long string, args cobra.PositionalArgs, run func(*call) error) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: output.Sentence(short) + long + "\n\n" + target.Help, Args: args}
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		finder, dir := target.NewFinder(c, s), args[0]
		defer finder.Close()
		err := finder.With(dir, func(t *admin.Target) error {
			return run(&call{Target: t, ctx: c.Context(), finder: finder, out: c.OutOrStdout(), dir: dir, args: args[1:]})
		})
		if err != nil {
			return fmt.Errorf("%s: %w", output.Printable(dir), target.EndWithRemedy(target.Reason(err, dir)))
		}
		return nil
	}
	return c
}

// order gives an order. If the master wants the cluster key for it, and this process has that, it asks again with it.
func (c *call) order(give func(*admin.Target) error) error {
	err := give(c.Target)
	if !errors.Is(err, status.Access) {
		return err
	}
	return c.finder.WithKey(c.dir, err, give)
}

func (c *call) list(count bool) (*wire.SnapList, error) {
	return target.Await(c.ctx, func(ctx context.Context) (*wire.SnapList, error) { return c.Snaps(ctx, count) })
}

var errNoSnaps = errors.New("the directory has no snapshots; 'varve snap create' takes one. " +
	"If it was restored or moved here, ask the directory that was above it. " +
	"A credential sees those of a former tenant only after 'varve client change NAME --old-snapshots'")

// named finds the snapshot that .snapshot shows under a name.
func named(list *wire.SnapList, name string) (*wire.SnapInfo, error) {
	switch i := slices.IndexFunc(list.Snaps, func(s wire.SnapInfo) bool { return s.Name == name }); {
	case len(list.Snaps) == 0:
		return nil, errNoSnaps
	case i < 0:
		return nil, fmt.Errorf("there is no snapshot %q; 'varve snap list' shows the names", name)
	default:
		return &list.Snaps[i], nil
	}
}

// namedOf finds a snapshot of one root, or returns nil.
func namedOf(list *wire.SnapList, name, of string) *wire.SnapInfo {
	if i := slices.IndexFunc(list.Snaps, func(s wire.SnapInfo) bool { return s.Name == name && s.Of == of }); i >= 0 {
		return &list.Snaps[i]
	}
	return nil
}

// own lists the snapshots that the arguments name. They must be of the directory itself.
func (c *call) own() (*wire.SnapList, error) {
	list, err := c.list(false)
	if err != nil {
		return nil, err
	}
	var chosen []wire.SnapInfo
	for _, name := range slices.Compact(slices.Sorted(slices.Values(c.args))) {
		s := namedOf(list, name, ".")
		if s == nil {
			if s, err = named(list, name); err == nil {
				err = fmt.Errorf("snapshot %q was taken of %s, and can be held or removed only there", name, c.rootOf(s))
			}
			return nil, err
		}
		chosen = append(chosen, *s)
	}
	list.Snaps = chosen
	return list, nil
}

// rootOf names the directory that a snapshot was taken of.
func (c *call) rootOf(s *wire.SnapInfo) string {
	switch root := path.Join(c.dir, s.Of); {
	case s.Of == "":
		return "a directory above the mount"
	case root == "varve:":
		return "varve:/"
	default:
		return output.Printable(root)
	}
}

func createCommand() *cobra.Command {
	const long = `It has all that programs on any mount have written, synced or not. Without NAME it is called by the time in UTC.
The command prints the name. It is for root, on a mount with the cluster key or a credential with --admin.`
	return dirCommand("create DIR [NAME]", "take a snapshot of a directory", long, cobra.RangeArgs(1, 2), func(c *call) error {
		var name string
		if len(c.args) > 0 {
			if name = c.args[0]; name == "" {
				return errors.New("the name is empty; leave it out to call the snapshot by its time")
			}
		}
		s, err := target.Await(c.ctx, func(ctx context.Context) (*wire.SnapInfo, error) { return c.CreateSnap(ctx, name) })
		if err == nil {
			fmt.Fprintln(c.out, output.Printable(s.Name))
		} else if c.ctx.Err() != nil {
			return errors.New("interrupted, but the master may still take the snapshot; see 'varve snap list'")
		}
		return err
	})
}

func removeCommand() *cobra.Command {
	const long = `It removes all of them or none; the space comes back soon after, unless the trash still has the files. Those of the
administrator's schedule cannot be removed through a mount: give DIR as varve:/PATH.`
	var dry, asJSON bool
	c := dirCommand("remove DIR NAME...", "remove snapshots", long, cobra.MinimumNArgs(2), func(c *call) error {
		if asJSON && !dry {
			return errors.New("--json prints the answer of --dry-run; give both, or neither")
		}
		list, err := c.own()
		if err != nil {
			return err
		}
		var ids []inode.SnapID
		for _, s := range list.Snaps {
			ids = append(ids, s.ID)
		}
		if !dry {
			return c.RemoveSnaps(c.ctx, ids...)
		}
		x, err := target.Await(c.ctx, func(ctx context.Context) (*wire.SnapSpace, error) { return c.SnapSpace(ctx, ids...) })
		switch {
		case err != nil:
			return err
		case asJSON:
			return json.NewEncoder(c.out).Encode(x)
		}
		fmt.Fprintf(c.out, "would free up to %s (%s in all copies); saved versions: %d\n",
			units.Bytes(x.Size), units.Bytes(x.Real), x.Versions)
		return nil
	})
	c.SuggestFor = []string{"rm", "delete", "destroy"}
	c.Flags().BoolVarP(&dry, "dry-run", "n", false, "only say what that would free")
	c.Flags().BoolVar(&asJSON, "json", false, "print the answer of --dry-run as JSON")
	return c
}
