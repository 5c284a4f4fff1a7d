package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/perf"
)

// filesCommand is 'varve perf files'.
func filesCommand() *cobra.Command {
	o := perf.FilesOptions{}
	size := conf.Size(2 << 30)
	var asJSON, asMarkdown bool
	c := &cobra.Command{
		Use:   "files DIR...",
		Short: "what programs do to files in a mounted directory, or in several file systems in turn",
		Long: "Read and write a large file, make and remove small ones, unpack and copy a tree of sources with tar and cp.\n" +
			"With several directories, each does all of it in turn, and the first is compared with the others: 'ratio' is the\n" +
			"median of the ratios of all rounds, 'lowest' the lowest. Rows that are cold, and those of the large file, begin\n" +
			"without the kernel's caches, which takes root. One round takes some minutes in each directory.\n" +
			"'machine' is the processor time of the whole machine during a row, so nothing else should run.",
		Example: "  varve perf files --rounds 3 /mnt/varve /mnt/mfs",
		Args:    cobra.MinimumNArgs(1),
	}
	c.Flags().IntVar(&o.Rounds, "rounds", 1, "how often all of it is measured; the medians count")
	c.Flags().StringSliceVar(&o.Parts, "part", nil, "measure only "+strings.Join(perf.FilesParts, ", ")+" (default all)")
	c.Flags().Var(&size, "size", "bytes of the large file")
	durationFlag(c, &o.Duration, "duration", 4*time.Second, "time of each row of random reads or writes")
	c.Flags().IntVar(&o.Files, "files", 3000, "small files to make")
	c.Flags().StringVar(&o.Remount, "remount", "",
		"shell command that mounts the directory $1 anew, so that cold rows also begin without the mount's own caches")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	c.Flags().BoolVar(&asMarkdown, "markdown", false,
		"print tables in Markdown whose ratios are the quotients of their columns")
	c.MarkFlagsMutuallyExclusive("json", "markdown")
	c.RunE = func(c *cobra.Command, dirs []string) error {
		if size < 1<<20 || o.Duration <= 0 || o.Files < 1 || o.Rounds < 1 {
			return fmt.Errorf("--size wants at least 1MiB, --duration, --files and --rounds more than 0")
		}
		for _, part := range o.Parts {
			if !slices.Contains(perf.FilesParts, part) {
				return fmt.Errorf("--part %s: there are %s", part, strings.Join(perf.FilesParts, ", "))
			}
		}
		o.Dirs, o.Size = dirs, int64(size-size%(1<<20))
		o.Progress = func(s string) { fmt.Fprintln(c.ErrOrStderr(), s) }
		r, err := perf.Files(c.Context(), o)
		if err != nil {
			return err
		}
		if asJSON {
			return r.JSON(c.OutOrStdout())
		}
		if asMarkdown {
			return r.Markdown(c.OutOrStdout(), dirs)
		}
		return r.Table(c.OutOrStdout())
	}
	return c
}
