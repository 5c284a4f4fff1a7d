package operator

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

const discardLogHelp = `After a crash a hard disk waits for the log on its SSD, which may have the last synced writes. It goes on by itself
when the SSD is back, or when other copies are known to have those writes. This command is for an SSD that is dead while
files have no other copy.

It lists the files whose last writes may be only in the logs for which disks wait. Without --force it changes nothing.
With --force the named disks go on without their logs, which cannot be undone. 'varve missing' then names the files that
have no current copy left, and 'varve filerepair' accepts what the hard disks have of them.`

// logCost is what 'varve disk discard-log' prints.
type logCost struct {
	Disks     []admin.Disk        `json:"disks"`
	Chunks    []wire.MissingChunk `json:"chunks"` // at risk
	Discarded bool                `json:"discarded"`
}

func discardLogCommand() *cobra.Command {
	var all, force, asJSON bool
	c := &cobra.Command{
		Use:   "discard-log {HOST | ID | [HOST]/DIR}... | --all",
		Short: "let disks go on without the logs on an SSD that is lost", Long: discardLogHelp,
		Example: "  varve disk discard-log 192.0.2.7\n  varve disk discard-log --force 192.0.2.7",
		Args: func(_ *cobra.Command, args []string) error {
			if all == (len(args) > 0) {
				return errors.New("name chunkservers or disks, or give --all")
			}
			return nil
		},
	}
	c.Flags().BoolVar(&all, "all", false, "all disks that wait for their logs")
	c.Flags().BoolVar(&force, "force", false, "discard the logs; this cannot be undone")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		cl, err := settings.Dial(c, s)
		if err != nil {
			return err
		}
		defer cl.Close()
		cost, out := logCost{Chunks: []wire.MissingChunk{}}, c.OutOrStdout()
		if cost.Disks, err = cl.AwaitingLogs(c.Context(), args...); err != nil {
			return err
		}
		risks, err := cl.LogRisks(c.Context())
		if err != nil {
			return err
		}
		if cost.Chunks = append(cost.Chunks, risks...); !asJSON {
			cost.print(out)
		}
		if cost.Discarded = force && len(cost.Disks) > 0; cost.Discarded {
			if err := cl.DiscardLogs(c.Context(), cost.Disks); err != nil {
				return err
			}
		}
		if asJSON {
			return json.NewEncoder(out).Encode(&cost)
		}
		_, err = fmt.Fprintln(out, cost.conclusion())
		return err
	}
	return c
}

// print lists the disks, and each file once.
func (c *logCost) print(out io.Writer) {
	for _, d := range c.Disks {
		fmt.Fprintf(out, "disk %s of chunkserver %s: %s\n", output.Printable(d.Path), d.Addr, output.Escape(d.Error))
	}
	var files []string
	for _, k := range c.Chunks {
		files = append(files, fileNames(k.Paths, k.Ino)+moreFiles(k.More))
	}
	slices.Sort(files)
	if files = slices.Compact(files); len(files) > 0 {
		fmt.Fprintf(out, "\nfiles whose last synced writes may be only in a log for which any disk waits: %d\n", len(files))
	}
	for _, name := range files {
		fmt.Fprintln(out, " ", name)
	}
}

func (c *logCost) conclusion() string {
	switch {
	case len(c.Disks) == 0:
		return "no disk waits for its log"
	case c.Discarded:
		return "\nthe logs are discarded; when the disks serve, 'varve missing' names the files that need 'varve filerepair'"
	case len(c.Chunks) == 0:
		return "\nno file depends on these logs, so the disks go on by themselves; nothing was changed"
	}
	return "\nnothing was changed. Bring the SSD back, start the chunkservers that are down, or give those writes up with --force"
}
