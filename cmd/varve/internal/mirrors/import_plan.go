package mirrors

import (
	"errors"
	"fmt"
	"io"
	"math"
	"path"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/internal/units"
)

func importPlanCommand() *cobra.Command {
	const short = "say what a MooseFS has, what Varve needs for it, and what cannot be kept"
	var dir string
	c := &cobra.Command{
		Use: "plan [PATH]", Short: short, Args: cobra.MaximumNArgs(1),
		Long: output.Sentence(short) + "It reads only the metadata, and needs no cluster. PATH is a directory from the top of MooseFS, such as /home.",
		RunE: func(c *cobra.Command, args []string) error {
			debug.SetGCPercent(20) // a tree has few pointers, so collections are cheap
			end := output.Progress("reading the metadata", nil)
			tree, _, err := source.Directory(dir).Load(c.Context(), (*metadata.Tree).Estimate, math.MaxUint64, nil)
			if end(); c.Context().Err() != nil {
				return errors.New("interrupted")
			} else if err != nil {
				return err
			}
			top := path.Join(append([]string{"/"}, args...)...)
			if tree.Attr(tree.Resolve(top)).Kind != metadata.Dir {
				return fmt.Errorf("MooseFS has no directory %s; give its path from the top of MooseFS, without a mount point. "+
					"A snapshot appears only with the master's next image", output.Printable(top))
			}
			fmt.Fprintf(c.OutOrStdout(), "%s of MooseFS %016X, as of %s\n", output.Printable(top), tree.Cluster,
				time.Unix(int64(tree.Time), 0).Format(time.DateTime))
			if tree.Replayed {
				fmt.Fprintln(c.OutOrStdout(), "Snapshots, classes, quotas and attributes are counted as of the master's last image.")
			}
			return printPlan(c.OutOrStdout(), plan.Make(tree, tree.Resolve(top), top))
		},
	}
	c.Flags().StringVar(&dir, "metadata", "", metadataHelp)
	require(c, "metadata")
	return c
}

func printPlan(out io.Writer, p *plan.Plan) error {
	w := output.Table(out)
	fmt.Fprintf(w, "\nIt has\n  inodes\t%d files, %d directories, %d others\n", p.Files, p.Dirs, p.Others)
	fmt.Fprintf(w, "  length\t%s\n  to copy\tup to %s, without holes and %s that files share\n  quotas\t%d\n",
		units.Bytes(p.Length), units.Bytes(p.Data), units.Bytes(p.Shared), p.Quotas)
	var refused []error
	for _, c := range p.Classes {
		fmt.Fprintf(w, "  class %s\t%d inodes, %s, copies: %d\n", output.Printable(c.Name), c.Inodes, units.Bytes(c.Length), c.Copies)
		if c.Definition == "" {
			continue
		}
		if e := classes.OfMooseFS(c.Name, c.Definition); e.Err != nil {
			refused = append(refused, fmt.Errorf("class %s cannot be imported: %w; change it with mfsscadmin", output.Printable(c.Name), e.Err))
		}
	}
	fmt.Fprintf(w, "\nVarve needs\n  on disks\tup to %s, with all copies\n  in a master\t%s of memory\n", units.Bytes(p.Disk), units.Bytes(p.MasterMemory))
	fmt.Fprintf(w, "  on the host of the import\t%s of memory, and %s for --state\n", units.Bytes(p.ImporterMemory), units.Bytes(p.State))
	fmt.Fprintf(w, "  for the first pass\t%s at 1 GB/s and 2,000 files a second\n\n", span(int64(p.Data/1e9+p.Files/2000+1)))
	if err := w.Flush(); err != nil {
		return err
	}
	printLosses(out, p)
	fmt.Fprintln(out)
	printClients(out, p.Clients)
	fmt.Fprint(out, `
The metadata does not have these:
  exports                 varve exports load mfsexports.cfg
  racks                   varve topology load mfstopology.cfg
  labels of chunkservers  varve server label
  lost chunks             mfscli -SMF lists their files
`)
	return errors.Join(refused...)
}

func printLosses(out io.Writer, p *plan.Plan) {
	fmt.Fprintln(out, "Not kept\n  inode numbers, locks, the trash, and access times that only a read has moved since the first pass")
	for _, l := range p.Losses {
		fmt.Fprintf(out, "  %s: %d\n", l.What, l.Count)
		for _, example := range l.Examples {
			fmt.Fprintf(out, "    %s\n", output.Printable(example))
		}
	}
}
