package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/perf"
)

// clusterFlags are those of 'varve perf cluster'.
type clusterFlags struct {
	perf.ClusterOptions
	size               conf.Size
	hosts              []string
	ssh, program       string
	asJSON, asMarkdown bool
}

// clusterCommand is 'varve perf cluster'.
func clusterCommand() *cobra.Command {
	f := &clusterFlags{size: 16 << 30}
	c := &cobra.Command{
		Use:   "cluster --dir DIR {--hosts A,B,... | --of N}",
		Short: "several hosts that work together in a shared file system, of any make",
		Long: "Each host writes a file of its own, parts of one file, records of one log and small files, and another host\n" +
			"reads them back and compares. The table has the sum of all hosts, the slowest one, and the worst p99 of a call.\n" +
			"With --hosts this command starts varve on each host by ssh. With --of, start it on each host yourself.\n" +
			"The hosts talk through DIR, and remove what they have made there. See docs/operating/parallel-jobs.md.",
		Example: "  varve perf cluster --dir /mnt/varve/bench --hosts a,b,c,d\n  srun -N 4 varve perf cluster --dir /mnt/varve/bench --of 4",
		Args:    cobra.NoArgs,
		RunE:    func(c *cobra.Command, _ []string) error { return f.run(c) },
	}
	host, _ := os.Hostname()
	flags := c.Flags()
	flags.StringVar(&f.Dir, "dir", "", "directory that all hosts share; made when it does not exist (required)")
	flags.StringSliceVar(&f.hosts, "hosts", nil, "hosts to reach by ssh; one that is named twice runs two processes")
	flags.IntVar(&f.Hosts, "of", 0, "this is one of so many hosts, on each of which the same command is started")
	flags.StringVar(&f.ssh, "ssh", "ssh -o BatchMode=yes -o ConnectTimeout=10", "command that reaches a host")
	flags.StringVar(&f.program, "program", "varve", "path of varve on the hosts")
	flags.StringVar(&f.Name, "name", host, "what this host is called in the table")
	flags.StringSliceVar(&f.Parts, "part", nil, "measure only "+strings.Join(perf.ClusterParts, ", ")+" (default all)")
	flags.StringSliceVar(&f.Mounts, "mounts", nil,
		"DIR through other mounts on this host; adds a relay of small files, and the writes of collective MPI-IO")
	flags.Var(&f.size, "size", "bytes that a host writes in one row at most")
	flags.IntVar(&f.Files, "files", 20000, "small files that a host makes at most")
	flags.IntVar(&f.Rounds, "rounds", 1, "how often all of it is measured; the medians count")
	durationFlag(c, &f.Duration, "duration", 10*time.Second, "time of each row that writes")
	durationFlag(c, &f.Wait, "wait", time.Minute, "for a host that has not come, or is silent")
	flags.BoolVar(&f.asJSON, "json", false, "print JSON")
	flags.BoolVar(&f.asMarkdown, "markdown", false, "print a table in Markdown")
	flags.StringVar(&f.Run, "run", "", "set by --hosts")
	flags.IntVar(&f.Rank, "rank", 0, "set by --hosts")
	_ = errors.Join(flags.MarkHidden("run"), flags.MarkHidden("rank"), c.MarkFlagRequired("dir"))
	c.MarkFlagsMutuallyExclusive("json", "markdown")
	c.MarkFlagsMutuallyExclusive("hosts", "of")
	c.MarkFlagsMutuallyExclusive("hosts", "mounts")
	return c
}

func (f *clusterFlags) check() error {
	for i, host := range f.hosts {
		if f.hosts[i] = strings.TrimSpace(host); f.hosts[i] == "" || f.hosts[i][0] == '-' {
			return fmt.Errorf("--hosts: %q is no host", host)
		}
	}
	for i, part := range f.Parts {
		if f.Parts[i] = strings.ToLower(strings.TrimSpace(part)); !slices.Contains(perf.ClusterParts, f.Parts[i]) {
			return fmt.Errorf("--part %s: there are %s", part, strings.Join(perf.ClusterParts, ", "))
		}
	}
	switch f.Hosts, f.Size = max(f.Hosts, len(f.hosts)), int64(f.size); {
	case f.Hosts < 1 || strings.TrimSpace(f.ssh) == "":
		return errors.New("name the hosts with --hosts A,B,... and an --ssh that reaches them, or their number with --of N")
	case f.Parts != nil && len(f.Parts) == 0:
		return fmt.Errorf("--part is empty: there are %s", strings.Join(perf.ClusterParts, ", "))
	case len(f.hosts) > 0 && !filepath.IsAbs(f.Dir):
		return fmt.Errorf("--dir %s: give the whole path, since the hosts begin in another directory", f.Dir)
	case f.size < 1<<20 || f.Duration <= 0 || f.Wait <= 0 || f.Files < 1 || f.Rounds < 1:
		return errors.New("--size wants at least 1MiB, --duration, --wait, --files and --rounds more than 0")
	}
	return nil
}

func (f *clusterFlags) run(c *cobra.Command) error {
	if err := f.check(); err != nil {
		return err
	}
	f.Progress = func(s string) { fmt.Fprintln(c.ErrOrStderr(), s) }
	measure := f.here
	if len(f.hosts) > 0 {
		measure = f.launch
	}
	r, err := measure(c)
	switch {
	case err != nil:
		return err
	case f.asJSON:
		return r.JSON(c.OutOrStdout())
	case f.asMarkdown:
		return r.ClusterMarkdown(c.OutOrStdout())
	}
	return r.ClusterTable(c.OutOrStdout())
}

// here does this host's share. Under a launcher it ends with that, and still cleans up.
func (f *clusterFlags) here(c *cobra.Command) (*perf.Report, error) {
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	if f.Run != "" {
		signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP)
		go func() {
			_, _ = io.Copy(io.Discard, c.InOrStdin())
			cancel()
		}()
	}
	return perf.Cluster(ctx, f.ClusterOptions)
}

func (f *clusterFlags) launch(c *cobra.Command) (*perf.Report, error) {
	command := []string{
		f.program, "perf", "cluster", "--json", "--dir=" + f.Dir, fmt.Sprint("--of=", f.Hosts), fmt.Sprint("--size=", f.Size),
		fmt.Sprint("--files=", f.Files), fmt.Sprint("--rounds=", f.Rounds), fmt.Sprint("--duration=", f.Duration),
		fmt.Sprint("--wait=", f.Wait),
	}
	for _, part := range f.Parts {
		command = append(command, "--part="+part)
	}
	return perf.LaunchCluster(c.Context(), perf.Launch{
		Hosts: f.hosts, Shell: strings.Fields(f.ssh), Command: command, Progress: f.Progress, Wait: f.Wait,
	})
}
