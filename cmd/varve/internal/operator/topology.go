package operator

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/data/topology"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// query is the work of a command that has one answer.
type query[Answer any] struct {
	check func(args []string) error // before the cluster is called; may be nil
	ask   func(ctx context.Context, cl *admin.Client, args []string) (Answer, error)
	print func(out io.Writer, args []string, answer Answer) error // unless --json is given
}

// command completes c.
func (q query[Answer]) command(c *cobra.Command) *cobra.Command {
	asJSON := c.Flags().Bool("json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		if q.check != nil {
			if err := q.check(args); err != nil {
				return err
			}
		}
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		answer, err := q.ask(c.Context(), cl, args)
		if err != nil {
			return err
		}
		if !*asJSON {
			return q.print(c.OutOrStdout(), args, answer)
		}
		enc := json.NewEncoder(c.OutOrStdout())
		enc.SetIndent("", "  ")
		return enc.Encode(answer)
	}
	return c
}

// TopologyCommand is 'varve topology'.
func TopologyCommand() *cobra.Command {
	c := &cobra.Command{Use: "topology", Short: "load or list the map from addresses to racks"}
	c.AddCommand(topologyLoadCommand(), topologyListCommand())
	return c
}

func topologyLoadCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "load FILE",
		Short: "replace the map by a file in the syntax of mfstopology.cfg",
		Long: "Replace the map from addresses to racks. The masters keep it; the file is not needed afterwards.\n\n" +
			"Each line has addresses and a rack. Addresses are *, ADDRESS, ADDRESS/BITS, ADDRESS/MASK or\n" +
			"FIRST-LAST, of IPv4 or IPv6; a rack is a word or a path such as dc1|row2|r7. The last line that\n" +
			"fits counts, and # begins a comment. If a line is wrong, nothing is loaded.\n" +
			"An empty file removes the map.",
		Example: "  varve topology load /etc/mfs/mfstopology.cfg",
		Args:    cobra.ExactArgs(1),
	}
	var rules topology.Map
	return query[*wire.PlaceReply]{
		check: func(args []string) error {
			text, err := conf.ReadText(args[0])
			if err == nil {
				rules, err = topology.Parse(args[0], text)
			}
			return err
		},
		ask: func(ctx context.Context, cl *admin.Client, _ []string) (*wire.PlaceReply, error) {
			return cl.LoadTopology(ctx, rules.String())
		},
		print: func(out io.Writer, _ []string, r *wire.PlaceReply) error {
			fmt.Fprintf(out, "rules loaded: %d; hosts of chunkservers that change their rack: %d\n", len(rules.Rules()),
				len(r.Hosts))
			w := output.Table(out)
			for _, h := range r.Hosts {
				fmt.Fprintf(w, "  %s\t%s\t-> %s\n", output.Printable(h.Host), orNone(cmp.Or(h.Old, "no rack")),
					orNone(cmp.Or(h.New, "no rack")))
			}
			return w.Flush()
		},
	}.command(c)
}

// ruleJSON is a line of 'varve topology list'.
type ruleJSON struct {
	Addresses string `json:"addresses"`
	Rack      string `json:"rack"`
}

func topologyListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "list [ADDRESS]",
		Short: "print the map, or the rule that an address gets",
		Long: "Print the map in the form that 'varve topology load' reads, or the rule that an address gets.\n" +
			"'varve server list' shows the racks that are in force: commands and chunkd.rack override the map.",
		Example: "  varve topology list >racks.cfg\n  varve topology list 192.0.2.7",
		Args:    cobra.MaximumNArgs(1),
	}
	return query[[]ruleJSON]{
		ask: func(ctx context.Context, cl *admin.Client, args []string) ([]ruleJSON, error) {
			m, err := cl.Topology(ctx)
			if err != nil {
				return nil, err
			}
			return selectRules(m.Text, args)
		},
		print: func(out io.Writer, _ []string, rules []ruleJSON) error {
			w := output.Table(out)
			if len(rules) == 0 {
				fmt.Fprintln(w, "# The cluster has no map; 'varve topology load FILE' gives it one.")
			}
			for _, r := range rules {
				fmt.Fprintf(w, "%s\t%s\n", r.Addresses, r.Rack)
			}
			return w.Flush()
		},
	}.command(c)
}

// selectRules lists the rules of a map or, with an address in args, the one that counts for it.
func selectRules(text string, args []string) ([]ruleJSON, error) {
	m, err := topology.Parse("the master's map", text)
	if err != nil {
		return nil, err
	}
	rules := m.Rules()
	if len(args) > 0 {
		addr, err := topology.ParseAddr(args[0])
		if err != nil {
			return nil, err
		}
		rule, ok := m.Lookup(addr)
		if !ok {
			return nil, fmt.Errorf("no rule of the map has %v", addr)
		}
		rules = []topology.Rule{rule}
	}
	list := []ruleJSON{}
	for _, r := range rules {
		list = append(list, ruleJSON{r.Addresses.String(), r.Rack})
	}
	return list, nil
}

// orNone is a text for a table.
func orNone(text string) string { return output.Printable(cmp.Or(text, "-")) }
