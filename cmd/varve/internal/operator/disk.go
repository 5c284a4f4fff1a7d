package operator

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// DiskCommand is 'varve disk'.
func DiskCommand() *cobra.Command {
	c := &cobra.Command{Use: "disk", Short: "list the disks of all chunkservers; label, drain, remove or forget one"}
	c.AddCommand(diskListCommand(), drainableDisk.drainCommand(), drainableDisk.undrainCommand(), diskForgetCommand())
	c.AddCommand(diskRemoveCommand(), diskLabelCommand(), discardLogCommand())
	return c
}

func diskListCommand() *cobra.Command {
	var asJSON, files, only bool
	c := &cobra.Command{
		Use:   "list [--files " + drainableDisk.names + "]",
		Short: "list the disks, also those that are missing, or the files on one",
		Long: "List the disks, also those that are missing. With --files, list what would go with one disk: each chunk that\n" +
			"has a copy there, with its file and the number of valid copies that it has elsewhere.",
		Example: "  varve disk list --files --only-copy " + drainableDisk.example,
		Args: func(c *cobra.Command, args []string) error {
			if files && len(args) == 1 || !files && !only && len(args) == 0 {
				return nil
			}
			return errors.New("--files takes one disk, and neither a disk nor --only-copy goes without it")
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON; with --files a line for each chunk")
	c.Flags().BoolVar(&files, "files", false, "list the files that have a chunk on the disk")
	c.Flags().BoolVar(&only, "only-copy", false, "with --files: only chunks that have no other valid copy")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		if files {
			return printDiskFiles(c.OutOrStdout(), c.ErrOrStderr(), cl.DiskFiles(c.Context(), args[0], only), asJSON)
		}
		st, err := cl.Status(c.Context())
		if err != nil {
			return err
		}
		if !asJSON {
			return printDisks(c.OutOrStdout(), st)
		}
		enc := json.NewEncoder(c.OutOrStdout())
		enc.SetIndent("", "  ")
		return enc.Encode(admin.Disks(st))
	}
	return c
}

// printDisks shows the disks of all chunkservers.
func printDisks(out io.Writer, st *wire.Status) error {
	w := output.Table(out)
	fmt.Fprintln(w, "DISK\tOF\tSTATE\tENGINE\tCHUNKS\tUSED\tFREE\tDAMAGED\tID\tSCRUB\tLABELS\tAMPLIFICATION")
	names := map[string]string{}
	for i := range st.Servers {
		names[st.Servers[i].ID] = output.Printable(st.Servers[i].Where())
	}
	for _, d := range admin.Disks(st) {
		state := d.State
		if d.Forgotten {
			state += " (forgotten)"
		}
		if d.ReadOnly {
			state += ", read-only"
		}
		if d.Drain != "" {
			state += " (" + d.Drain + ")"
		}
		if d.Error != "" && (d.State != wire.DiskOpening || d.AwaitsLog) {
			state += ": " + output.Escape(d.Error)
		}
		figures, scrub := "-\t-\t-\t-", "-"
		if d.State != wire.DiskMissing && d.State != wire.DiskOpening && (d.State != wire.DiskOffline || d.Total > 0) {
			figures = fmt.Sprintf("%d\t%s\t%s\t%d", d.Chunks, units.Bytes(d.Used), units.Bytes(d.Free), d.Damaged)
			scrub = scrubText(&d.DiskStatus)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", output.Printable(d.Path), names[d.Server], state,
			cmp.Or(d.Backend, "-"), figures, cmp.Or(d.ID, "-"), scrub, output.Printable(cmp.Or(d.Labels, "-")), amplificationText(&d.DiskStatus))
	}
	return w.Flush()
}

// amplificationText is the bytes that a disk has lately written for each byte of data.
func amplificationText(d *wire.DiskStatus) string {
	switch {
	case d.Amplification == 0:
		return "-"
	case d.Held:
		return fmt.Sprintf("%.2f (writes wait)", d.Amplification)
	}
	return fmt.Sprintf("%.2f", d.Amplification)
}

func diskForgetCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "forget ID|[HOST:PORT]/DIR",
		Short: "forget a disk that will not come back",
		Long: "Forget a disk that has failed, or that its chunkserver no longer has. Until then the master reports it as a problem, and\n" +
			"takes no chunk for lost that may be on it. It is refused while the disk may have the only copies of chunks. A forgotten\n" +
			"disk that comes back is taken in, with what it has.",
		Example: "  varve disk forget 192.0.2.7:9422/srv/disk3",
		Args:    cobra.ExactArgs(1),
	}
	c.Flags().BoolVar(&force, "force", false, "forget it even when it may have the only copies of chunks")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		r, err := forgetDisk(c.Context(), cl, args[0], force)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "disk %s (%s) of chunkserver %s is forgotten\n", output.Printable(r.Path), r.Disk, r.Addr)
		if r.Lost > 0 {
			fmt.Fprintf(c.OutOrStdout(), "%d chunks have no usable copy; 'varve missing' lists their files\n", r.Lost)
		}
		return nil
	}
	return c
}
