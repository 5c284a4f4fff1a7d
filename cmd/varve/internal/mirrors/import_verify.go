package mirrors

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/internal/moosefs/verify"
	"github.com/varvefs/varve/internal/units"
)

func importVerifyCommand() *cobra.Command {
	const short = "compare a directory of MooseFS with its copy"
	const long = `It reads both mounts: all names, types, modes, owners, modification times, hard links, targets, devices, ACLs and
extended attributes, and the data or a random sample of it. It prints each difference, and exits with 1 if there is one.
What has changed on either side since the last pass is a difference, too. DIR is a path on a mount of Varve.`
	job := verify.Job{Flags: syscall.O_DIRECT} // the kernel's cache goes by the mtime, which can be put back
	var sample *float64
	c := &cobra.Command{Use: "verify DIR", Short: short, Long: output.Sentence(short) + long, Args: onlyTarget}
	c.Flags().StringVar(&job.From, "from", "", "`directory` that was moved, on a mount of MooseFS")
	addSampleFlag(c, &sample)
	require(c, "from")
	c.RunE = func(c *cobra.Command, args []string) error {
		mount, err := source.OpenMount(job.From)
		if err != nil {
			return err
		}
		mount.Close()
		if is, err := fuse.IsVarve(args[0]); err != nil {
			return fmt.Errorf("%s: %w", output.Printable(args[0]), err)
		} else if !is {
			return fmt.Errorf("%s is not on a mount of Varve; name the directory that the import has filled", output.Printable(args[0]))
		}
		job.To, job.Sample = args[0], valueOr(sample, 1)
		job.Report = func(path, what string) { fmt.Fprintln(c.OutOrStdout(), output.Printable(path), what) }
		compared := func() string { return fmt.Sprintf("%d names and %s", job.Inodes.Load(), units.Bytes(job.Bytes.Load())) }
		end := output.Status(func() string { return "comparing: " + compared() })
		err = job.Run(c.Context())
		switch end(); {
		case c.Context().Err() != nil:
			return errors.New("interrupted")
		case err != nil:
			return err
		case job.Differences.Load() > 0:
			return fmt.Errorf("%s were compared; differences: %d\n%s", compared(), job.Differences.Load(), mending(job.From, job.To))
		}
		fmt.Fprintf(c.OutOrStdout(), "%s are the same\n", compared())
		return nil
	}
	return c
}

// mending names the command that removes all differences. Until the import is finished, the directory refuses rsync.
func mending(from, to string) string {
	quote := func(dir string) string { return "'" + strings.ReplaceAll(filepath.Clean(dir), "'", `'\''`) + "/'" }
	return fmt.Sprintf("before the import is finished, the next 'varve import run' copies what users have changed since the last, and "+
		"with --compare it mends all else. Afterwards this does, but it also undoes what was written in Varve:\n  rsync -aHAXS --numeric-ids --delete --checksum %s %s", quote(from), quote(to))
}
