// Package classes implements 'varve class': it defines, lists and imports storage classes, and gives them to files.
// Package moosefs offers the same under the names of MooseFS, with the functions that are exported here.
package classes

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const ruleHelp = `A rule says how many copies or parts a chunk has, and on which chunkservers and disks:

  3                      three copies, on any
  2ssd                   two copies on SSDs
  ssd,2hdd               one on an SSD, two on hard disks
  3 apart=rack           three copies in three racks
  2(hdd&~old)            two on hard disks that lack the label old; | is "or"
  2 apart=east,west      two, of which at most one has the label east, and one west
  ec(4,2)                erasure-coded: 4 data and 2 parity parts on six hosts; any two may be lost
  ec(8,3):hdd            11 parts on hard disks; MooseFS's @8+3 is read, too
  A,B[X+Y]/[IP]:S        MooseFS's expressions; capitals side by side are its labels: AB is A&B

`

const clusterHelp = `The file system is that of --mount, else that of the working directory, else that of the settings,
which needs the cluster key. Only root may change classes.`

// Command is 'varve class'.
func Command() *cobra.Command {
	const short = "define storage classes, and give them to files"
	c := &cobra.Command{Use: "class", Short: short, Long: output.Sentence(short) + ruleHelp +
		"The classes 1 to 9 always exist, and mean that many copies."}
	c.AddCommand(
		createCommand(), changeCommand(), listCommand(), removeCommand(), importCommand(),
		nameCommand(wire.ClassRename, "give a class another name; its files keep it"),
		nameCommand(wire.ClassCopy, "create a class with the definition of another one"),
		setCommand(), getCommand(), archiveCommand())
	return c
}

// table is one call of a command about the table of classes.
type table struct {
	ctx    context.Context
	target *admin.Target
	asJSON bool
}

// tableCommand makes a command that is about the classes of a file system, and not about files. prepare checks the
// arguments before anything is asked of the cluster, and returns the work.
func tableCommand(use, short, help string, prepare func(args []string) (func(*table) error, error)) *cobra.Command {
	var mount string
	var asJSON bool
	c := &cobra.Command{Use: use, Short: short, Long: output.Sentence(short) + help + clusterHelp}
	c.Flags().StringVarP(&mount, "mount", "M", "", "any `path` in the file system")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		work, err := prepare(args)
		if err != nil {
			return err
		}
		find := target.NewFinder(c, s)
		defer find.Close()
		if mount == "" {
			mount = find.FileSystem(".")
		}
		reached := false
		err = find.With(mount, func(t *admin.Target) error {
			reached = true
			return work(&table{c.Context(), t, asJSON})
		})
		if err != nil && !reached && mount == "varve:/" {
			return fmt.Errorf("%w; on a mount no key is needed: give --mount PATH", err)
		} else if err != nil && !reached {
			return fmt.Errorf("%s: %w", output.Printable(mount), target.Reason(err, mount))
		}
		return err
	}
	return c
}

// Edit changes the table of classes.
func Edit(ctx context.Context, t *admin.Target, args wire.EditClassArgs) (*wire.ClassInfo, error) {
	return target.Await(ctx, func(ctx context.Context) (*wire.ClassInfo, error) { return t.EditClass(ctx, args) })
}

// selfExplaining are the refusals of an edit whose detail says it all; the sentence of their code is about files.
var selfExplaining = []status.Code{status.NotFound, status.Exists, status.Busy, status.Invalid, status.NoSpace}

// edit changes a class, and shows it.
func (t *table) edit(args wire.EditClassArgs) error {
	info, err := Edit(t.ctx, t.target, args)
	refusal, _ := errors.AsType[*status.Error](err)
	switch {
	case refusal != nil && refusal.Detail != "" && slices.Contains(selfExplaining, refusal.Code):
		return errors.New(refusal.Detail)
	case err != nil:
		return err
	case t.asJSON:
		return printJSON(info)
	case args.Action == wire.ClassRemove:
		fmt.Printf("class %s is removed\n", output.Printable(info.Name))
		return nil
	}
	return printClasses([]wire.ClassInfo{*info})
}

func createCommand() *cobra.Command {
	c := defineCommand(wire.ClassCreate, "create a storage class")
	c.Example = `  varve class create fast 2ssd
  varve class create safe '3 apart=rack'
  varve class create cold 'ec(4,2)'
  varve class create tiered --write 2ssd --keep ssd,hdd --archive 2hdd --archive-after 30d`
	return c
}

func changeCommand() *cobra.Command {
	c := defineCommand(wire.ClassChange, "change a storage class; the chunks of its files follow in the background")
	c.Example = "  varve class change fast 3ssd\n  varve class change tiered --archive - --mode strict"
	return c
}

// defineCommand is create or change.
func defineCommand(action, short string) *cobra.Command {
	var def definition
	help := "RULE is that of the state keep. " + ruleHelp
	c := tableCommand(action+" NAME [RULE]", short, help, func(args []string) (func(*table) error, error) {
		update, err := def.update(action, args[1:])
		return func(t *table) error {
			return t.edit(wire.EditClassArgs{Action: action, Name: args[0], Update: update})
		}, err
	})
	c.Args = cobra.MinimumNArgs(1)
	def.addFlags(c.Flags())
	return c
}

// nameCommand is rename or copy.
func nameCommand(action, short string) *cobra.Command {
	c := tableCommand(action+" NAME NEW", short, "", func(args []string) (func(*table) error, error) {
		return func(t *table) error { return t.edit(wire.EditClassArgs{Action: action, Name: args[0], To: args[1]}) }, nil
	})
	c.Args = cobra.ExactArgs(2)
	return c
}

func removeCommand() *cobra.Command {
	const short = "remove storage classes that no file or directory has"
	c := tableCommand("remove NAME...", short, "", func(names []string) (func(*table) error, error) {
		return func(t *table) (err error) {
			for _, name := range names {
				err = errors.Join(err, t.edit(wire.EditClassArgs{Action: wire.ClassRemove, Name: name}))
			}
			return err
		}, nil
	})
	c.Args = cobra.MinimumNArgs(1)
	return c
}
