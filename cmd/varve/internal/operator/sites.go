package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// serverNames is the part of a help text that says what SERVER may be.
const serverNames = "SERVER is a host name or an IP address, with :PORT if the host has several chunkservers, " +
	"or an identity."

func serverListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [SERVER]",
		Short: "list the chunkservers with their hosts, racks and labels",
		Long:  "List the chunkservers, or those that a name fits, by rack and host.\n" + serverNames,
		Args:  cobra.MaximumNArgs(1),
	}
	return query[[]*wire.ServerStatus]{
		ask: func(ctx context.Context, cl *admin.Client, args []string) ([]*wire.ServerStatus, error) {
			st, err := cl.Status(ctx)
			if err != nil {
				return nil, err
			}
			if len(args) > 0 {
				return admin.FindServers(ctx, st, args[0])
			}
			list := make([]*wire.ServerStatus, len(st.Servers))
			for i := range list {
				list[i] = &st.Servers[i]
			}
			return list, nil
		},
		print: func(out io.Writer, _ []string, list []*wire.ServerStatus) error { return printSites(out, list) },
	}.command(c)
}

// printSites shows where chunkservers are.
func printSites(out io.Writer, list []*wire.ServerStatus) error {
	slices.SortStableFunc(list, func(a, b *wire.ServerStatus) int {
		return cmp.Or(cmp.Compare(a.Rack, b.Rack), cmp.Compare(hostOf(a), hostOf(b)), cmp.Compare(a.Addr, b.Addr))
	})
	w := output.Table(out)
	fmt.Fprintln(w, "HOST\tADDRESS\tSTATE\tRACK\tLABELS\tDISKS\tUSED\tFREE\tID")
	for _, s := range list {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s\n", orNone(hostOf(s)), output.Printable(s.Addr),
			serverState(s), withSource(s.Rack, s.RackFrom), withSource(s.Labels, s.LabelsFrom), len(s.Disks),
			units.Bytes(s.Used), units.Bytes(s.Free), s.ID)
	}
	return w.Flush()
}

// hostOf is what people call the host of a chunkserver.
func hostOf(s *wire.ServerStatus) string { return cmp.Or(s.Name, s.Host) }

// withSource is a rack or labels with where they come from.
func withSource(value, from string) string {
	if from == "" {
		return orNone(value)
	}
	return fmt.Sprintf("%s (%s)", orNone(value), output.Printable(from))
}

func serverRackCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "rack HOST RACK|--reset",
		Short: "put a host with all its chunkservers into a rack",
		Long: "Put a host with all its chunkservers into a rack, whatever chunkd.rack and the map say.\n" +
			"A rack is a word, or a path such as 'dc1|row2|r7'. The masters keep it until --reset.\n" +
			"HOST is a host name or an IP address, or names one of its chunkservers.",
		Example: "  varve server rack store7 r2\n  varve server rack store7 --reset",
		Args:    cobra.RangeArgs(1, 2),
	}
	reset := c.Flags().Bool("reset", false, "let chunkd.rack and the map count again")
	return query[*wire.PlaceReply]{
		check: func(args []string) error {
			if *reset == (strings.TrimSpace(strings.Join(args[1:], "")) != "") {
				return errors.New("give either a rack or --reset; see 'varve server rack --help'")
			}
			return nil
		},
		ask: func(ctx context.Context, cl *admin.Client, args []string) (*wire.PlaceReply, error) {
			return cl.SetRack(ctx, wire.PlaceArgs{Server: args[0], Value: strings.Join(args[1:], ""), Reset: *reset})
		},
		print: printPlaced("rack"),
	}.command(c)
}

// printPlaced shows what is in force after a command.
func printPlaced(what string) func(io.Writer, []string, *wire.PlaceReply) error {
	return func(out io.Writer, args []string, r *wire.PlaceReply) error {
		_, err := fmt.Fprintf(out, "%s of %s: %s\n", what, output.Printable(args[0]), withSource(r.Value, r.From))
		return err
	}
}

func serverLabelCommand() *cobra.Command {
	return labelCommand((*admin.Client).SetLabels, &cobra.Command{
		Use:   "label SERVER LABEL...|--none|--reset",
		Short: "set the labels of a chunkserver",
		Long: "Set the labels of a chunkserver, in place of those that it has and whatever chunkd.labels says.\n" +
			"The masters keep them until --reset. Copies that no longer meet their class there are moved.\n" +
			serverNames,
		Example: "  varve server label store7 fast,A\n  varve server label store7 --reset",
	})
}

func diskLabelCommand() *cobra.Command {
	set := func(cl *admin.Client, ctx context.Context, args wire.PlaceArgs) (*wire.PlaceReply, error) {
		args.Server, args.Disk = "", args.Server
		return cl.SetDiskLabels(ctx, args)
	}
	return labelCommand(set, &cobra.Command{
		Use:   "label DISK LABEL...|--none|--reset",
		Short: "set the labels of a disk",
		Long: "Set the labels of a disk, in place of those that it has and whatever chunkd.dirs says. It stays\n" +
			"hdd or ssd unless the labels name the other. The masters keep them until --reset. Copies that no\n" +
			"longer meet their storage class there are moved.\n" +
			"DISK is an identity, or a directory with or without its host before it.",
		Example: "  varve disk label store7:/srv/disk3 archive",
	})
}

// labelCommand completes a command that sets labels. set gets what was named as the server.
func labelCommand(set func(*admin.Client, context.Context, wire.PlaceArgs) (*wire.PlaceReply, error),
	c *cobra.Command,
) *cobra.Command {
	c.Args = cobra.MinimumNArgs(1)
	none := c.Flags().Bool("none", false, "no labels, whatever the settings say")
	reset := c.Flags().Bool("reset", false, "let the settings count again")
	return query[*wire.PlaceReply]{
		check: func(args []string) error {
			given := strings.Trim(strings.Join(args[1:], ""), " \t,;") != ""
			if *none && *reset || given == (*none || *reset) {
				return fmt.Errorf("give either labels, or --none, or --reset; see '%s --help'", c.CommandPath())
			}
			return nil
		},
		ask: func(ctx context.Context, cl *admin.Client, args []string) (*wire.PlaceReply, error) {
			return set(cl, ctx, wire.PlaceArgs{Server: args[0], Value: strings.Join(args[1:], ","), Reset: *reset})
		},
		print: printPlaced("labels"),
	}.command(c)
}
