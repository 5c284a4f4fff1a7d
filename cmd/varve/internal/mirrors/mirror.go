package mirrors

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// Command is 'varve mirror'.
func Command() *cobra.Command {
	const short = "keep read-only copies of directories of other clusters"
	c := &cobra.Command{Use: "mirror", Short: short, Long: output.Sentence(short) +
		`A mirror pulls snapshots from its source, and shows the newest complete one. Run these commands at the mirror's site,
and demote at the source. See docs/operating/mirrors.md.`}
	c.AddCommand(addCommand(), setCommand(), runCommand(), syncCommand(), statusCommand(), verifyCommand())
	c.AddCommand(promoteCommand(), demoteCommand(), removeCommand(), healCommand(), pruneCommand())
	return c
}

func runCommand() *cobra.Command {
	const long = `This is the service varve-mirror. It needs the cluster key, and no mount. If it runs on several hosts, one of them
works on a mirror at a time.`
	cmd := dirCommand("run", "pull and verify all mirrors of the cluster when they are due", long, cobra.NoArgs, func(c *call) error {
		f, err := c.settings.LoadTool(c.cmd, "")
		if err != nil {
			return daemon.Refuse(err)
		}
		cfg, err := c.withKey(f)
		if err != nil {
			return daemon.Refuse(err)
		}
		cfg.Log = daemon.Logger(f.Cluster.Log)
		daemon.ShowWaiting("waits for a master")
		if err := c.connect(cfg); err != nil {
			return err
		}
		cfg.Log.Info("the service of mirrors is ready", "cluster", c.Client.Cluster())
		daemon.ShowStatus("serves")
		return c.Serve(c.ctx, cfg.Log)
	})
	cmd.RunE = daemon.Serving(cmd.RunE)
	return cmd
}

func syncCommand() *cobra.Command {
	const long = `It takes the mirror over from the service until it is done. After an interruption, it or the service goes on where
it stopped. --rollback and --anew first put a hold on the mirror's newest snapshot.

`
	var o pull.Options
	c := dirCommand("sync DIR", "bring a mirror up to date now", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openMirror(); err != nil {
			return err
		}
		t, err := receive.Claim(c.ctx, c.dir, c.found.Source != "") // the claim ends with the session
		if err != nil {
			return err
		}
		return c.sync(t, o)
	})
	c.SuggestFor = []string{"pull", "update"}
	c.Flags().BoolVar(&o.Rollback, "rollback", false, "go on from the newest common snapshot, though the mirror has a newer one")
	c.Flags().BoolVar(&o.Anew, "anew", false, "copy everything again")
	c.Flags().BoolVar(&o.GiveUp, "skip-unreadable", false, "do without the files that the source cannot read")
	return c
}

func (c *call) sync(t *receive.Target, o pull.Options) error {
	r := &pull.Round{Options: o, Site: &c.Site, Target: t}
	var results []pull.Result
	begin, end := time.Now(), output.Status(func() string { return describeProgress(r.Progress()) })
	err := r.Sync(c.ctx, func(res pull.Result) { results = append(results, res) })
	end()
	outcome := wire.MirrorProgress{Moved: r.Moved}
	if err != nil && c.found.Source != "" {
		outcome.Failure = c.explain(err).Error()
	}
	if c.ctx.Err() == nil {
		_ = t.Report(c.ctx, outcome) // the claim may be what has failed
	}
	if r.Healed.Chunks > 0 {
		c.say("lost chunks that have come from the source: %d", r.Healed.Chunks)
	}
	if r.Moved != "" {
		c.warn("%s", describeMove(r.Moved))
	}
	var lacks error
	for _, res := range results {
		if res.Held != nil {
			c.say("what the mirror had stays in %s, until you release that snapshot", c.snapPath(res.Held))
		}
		if res.Snap == nil {
			c.say("the source is read-only, and has nothing newer")
			continue
		}
		c.say("%s has arrived: %s", output.Printable(res.Snap.Name), describeResult(&res.Result, time.Since(begin)))
		c.nameLost(res.Lost)
		lacks = errLacks(res.Snap)
	}
	return cmp.Or(withSkipHint(err), lacks)
}

// errLacks is nil for a snapshot that has all its files.
func errLacks(s *wire.SnapInfo) error {
	if s == nil || s.Lost == 0 {
		return nil
	}
	return fmt.Errorf("snapshot %q lacks files that the source could not read: %d; 'varve mirror status DIR' names them", s.Name, s.Lost)
}

func verifyCommand() *cobra.Command {
	const long = `It reads the newest common snapshot at both sites: all names and attributes, and the data or a random sample of it.
It prints each difference, and exits with 1 if there is one. Without --limit it keeps to that of the mirror.

`
	var sample *float64
	var limit *uint64
	c := dirCommand("verify DIR", "compare a mirror with its source", long+dirHelp, cobra.ExactArgs(1), func(c *call) error {
		if err := c.openMirror(); err != nil {
			return err
		}
		var soFar atomic.Pointer[wire.Verification]
		o := verify.Options{Sample: valueOr(sample, 1), Limit: valueOr(limit, c.found.Limit)}
		o.Progress = func(v wire.Verification) { soFar.Store(&v) }
		line := func() string { return "comparing: " + describeCounts(cmp.Or(soFar.Load(), &wire.Verification{})) }
		end := output.Status(line)
		v, err := c.Verify(c.ctx, c.found, o, func(d verify.Difference) {
			end()
			c.say("%s: %s", output.Printable(d.Path), output.Escape(d.What))
			end = output.Status(line)
		})
		if end(); err == nil {
			err = receive.Verified(c.ctx, c.dir, v)
		}
		if err != nil {
			return err
		}
		if c.say("%s: %s", output.Printable(v.Snap), describeCounts(&v)); v.Differences > 0 {
			return fmt.Errorf("the sites differ in snapshot %q, and either may have the good file. Hold that snapshot here. Where a "+
				"site cannot read a file, run 'varve mirror heal' there. Look at other files at both sites, and copy the good one "+
				"into the source under a new name, from where it travels whole", v.Snap)
		}
		return errLacks(c.found.Newest)
	})
	addSampleFlag(c, &sample)
	addLimitFlag(c, &limit)
	return c
}

func describeCounts(v *wire.Verification) string {
	return fmt.Sprintf("%d files and directories, %s of data, differences: %d", v.Inodes, units.Bytes(v.Bytes), v.Differences)
}
