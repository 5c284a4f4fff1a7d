package operator

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

const unknownHelp = `After 'varve master recover' the chunkservers have chunks that belong to no file: those of the files that were made or
written after the backup. The master adopts those that files lack, and keeps the others until this command removes them.
They are of use only if a newer directory of a master is found.

Without --remove it says how many there are, and changes nothing.`

// UnknownCommand is 'varve unknown'.
func UnknownCommand() *cobra.Command {
	var args wire.UnknownArgs
	var asJSON bool
	c := &cobra.Command{
		Use: "unknown", Short: "count or remove the chunks that no file has since a recovery", Long: unknownHelp,
		Example: "  varve unknown\n  varve unknown --remove", Args: cobra.NoArgs,
	}
	c.Flags().BoolVar(&args.Remove, "remove", false, "delete them; this cannot be undone")
	c.Flags().BoolVar(&args.Force, "force", false, "also while files lack chunks, or chunkservers or disks are away")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if args.Force && !args.Remove {
			return errors.New("--force goes with --remove")
		}
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		r, err := cl.Unknown(c.Context(), args)
		switch {
		case err != nil:
			return err
		case asJSON:
			return json.NewEncoder(c.OutOrStdout()).Encode(r)
		}
		return printUnknown(c.OutOrStdout(), r)
	}
	return c
}

func printUnknown(out io.Writer, r *wire.UnknownReply) error {
	if r.Chunks == 0 {
		fmt.Fprintln(out, "there are no unknown chunks")
		return nil
	}
	w := output.Table(out)
	fmt.Fprintln(w, "SERVER\tCOPIES\tSIZE")
	for _, s := range r.Servers {
		fmt.Fprintf(w, "%s\t%d\t%s\n", output.Printable(s.Addr), s.Copies, units.Bytes(s.Bytes))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fate := "are kept; --remove deletes them"
	if r.Removed {
		fate = "are being deleted"
	}
	fmt.Fprintf(out, "%d unknown chunks, with %s in all copies, %s\n", r.Chunks, units.Bytes(r.Bytes), fate)
	return nil
}
