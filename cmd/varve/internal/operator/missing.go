package operator

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// missingWhy says in words why a chunk cannot be read.
var missingWhy = map[string]string{
	"no-copy": "no copy", "wrong-version": "only old copies", "damaged": "damaged, parts can be read",
	wire.WhyFewParts: "too few parts of its stripe", wire.WhyNewer: "only copies that are newer than the master",
}

// MissingCommand is 'varve missing'.
func MissingCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "missing", Short: "list the files that cannot be read, because chunks of them have no complete copy", Args: cobra.NoArgs,
		Long: "List the files that cannot be read, because chunks of them have no complete copy, or too few parts.\n\n" +
			"Read 'varve status' first: it names the cause. Those of which a chunkserver or disk that is away may have a copy can\n" +
			"be read again when it is back. The others are restored from a backup, or made readable with 'varve filerepair'.",
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print a line of JSON for each chunk of each file")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, _ []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		list, err := cl.Missing(c.Context())
		if err != nil {
			return err
		}
		out := c.OutOrStdout()
		if asJSON {
			enc := json.NewEncoder(out)
			for i := range list {
				if err := enc.Encode(&list[i]); err != nil {
					return err
				}
			}
			return nil
		}
		if len(list) == 0 {
			fmt.Fprintln(out, "every chunk has a usable copy")
			return nil
		}
		w := output.Table(out)
		fmt.Fprintln(w, "CHUNK\tWHY\tMAY BE ON\tFILE")
		for _, k := range list {
			file := fileNames(k.Paths, k.Ino) + moreFiles(k.More)
			fmt.Fprintf(w, "%d\t%s\t%s\t%s\n", k.Index, cmp.Or(missingWhy[k.Why], k.Why), cmp.Or(k.Server, "-")+output.Printable(k.Disk), file)
		}
		return w.Flush()
	}
	return c
}
