package bench

import (
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/perf"
)

// stagesCommand is 'varve perf stages'.
func stagesCommand() *cobra.Command {
	o := perf.StagesOptions{}
	size := conf.Size(1 << 30)
	var asJSON bool
	c := &cobra.Command{
		Use:   "stages --dir DIR",
		Short: "the serial stages of kernel, mount and chunkserver with their ceilings, and small reads by the Go library",
		Long: "Start a master, one chunkserver and a mount in DIR, and profile the last two under small reads and\n" +
			"streams. For each stage that only one goroutine or thread at a time can work in, print its time and the\n" +
			"rate at which it would be always busy, and then the stages that bound one file and a mount. The program of\n" +
			"'make varve-locks' adds the locks. The Go library makes the small reads, too, without the mount.",
		Args: cobra.NoArgs,
	}
	c.Flags().StringVar(&o.Dir, "dir", "", "directory to work in; made when it does not exist (required)")
	c.Flags().Var(&size, "size", "bytes of the test file")
	durationFlag(c, &o.Duration, "duration", 10*time.Second, "time of each row, in whole seconds")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	_ = c.MarkFlagRequired("dir")
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if size < 64<<20 || o.Duration < time.Second || o.Duration%time.Second != 0 {
			return errors.New("--size wants at least 64MiB, --duration whole seconds and more than 0")
		}
		o.Size = int64(size - size%(1<<20))
		if err := os.MkdirAll(o.Dir, 0o755); err != nil {
			return err
		}
		if o.Program, err = os.Executable(); err != nil {
			return err
		}
		r, err := perf.Stages(c.Context(), o)
		if err != nil {
			return err
		}
		if asJSON {
			return r.JSON(c.OutOrStdout())
		}
		return r.Table(c.OutOrStdout())
	}
	return c
}
