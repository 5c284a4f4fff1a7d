package mirrors

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/internal/moosefs/transfer"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/memory"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	metadataHelp = "`directory` of MooseFS's master or metalogger, with its image and changelogs"
	fromHelp     = "`directory` to move, on a mount of MooseFS"

	defaultReadAhead = 512 << 20
)

var errInUse = errors.New("the directory is writable and not empty; name a new or empty one. Once an import is finished, " +
	"no pass may follow: it would undo what users have written")

// ImportCommand is 'varve import'.
func ImportCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "import", Short: "move in from a MooseFS that is in use",
		Long: `Move in from a MooseFS 3 or 4 that is in use. The image of its master has the names and attributes, and the changelogs say
which were touched since. Those come through a mount, as the bytes do. MooseFS is only read.`,
		Example: `  varve import plan   --metadata /var/lib/mfs
  varve import run    --metadata /var/lib/mfs --from /mnt/mfs /mnt/varve   # again and again
  varve import finish --metadata /var/lib/mfs --from /mnt/mfs /mnt/varve   # after the last writer has stopped
  varve import verify --from /mnt/mfs /mnt/varve`,
	}
	c.AddCommand(importPlanCommand(), importRunCommand(), importFinishCommand(), importVerifyCommand(), importCancelCommand())
	return c
}

// importing is a run of 'import run' or 'import finish'.
type importing struct {
	*call
	metadata, from, state  string
	limit, readAhead       *uint64
	anew, restart, compare bool
	yes                    bool
	ending                 transfer.Ending

	last       *transfer.Result
	listed     []netip.Addr // the clients that were printed
	showStatus func() (end func())
	endStatus  func()
}

func (im *importing) command(use, short, long string, run func() error) *cobra.Command {
	c := dirCommand(use, short, long+dirHelp, onlyTarget, func(c *call) error {
		im.call = c
		return run()
	})
	c.Flags().StringVar(&im.metadata, "metadata", "", metadataHelp)
	c.Flags().StringVar(&im.from, "from", "", fromHelp)
	addStateFlag(c, &im.state)
	c.Flags().BoolVar(&im.anew, "anew", false, "if the state is lost, remove the copy and make it again")
	c.Flags().BoolVar(&im.restart, "restart", false, "drop a pass that was interrupted or has failed, and begin a new one")
	c.Flags().BoolVar(&im.compare, "compare", false, "read all data on both sides, and copy again what differs")
	addLimitFlag(c, &im.limit)
	optional(c, &im.readAhead, "read-ahead", "`size` of what is read ahead; each 64MiB keep one more disk busy (default 512MiB)", parseReadAhead)
	require(c, "metadata", "from")
	return c
}

// onlyTarget has a remedy for two directories, as cp and rsync take them.
func onlyTarget(c *cobra.Command, args []string) error {
	if len(args) == 2 && c.Flag("from").Value.String() == "" {
		return errors.New("give the directory of MooseFS with --from, and only that of Varve as an argument")
	}
	return cobra.ExactArgs(1)(c, args)
}

func addStateFlag(c *cobra.Command, state *string) {
	c.Flags().StringVar(state, "state", "/var/lib/varve/import", "local `directory` for what one pass leaves to the next")
}

// stateDir is the part of --state for the call's directory.
func (c *call) stateDir(state string) string {
	return filepath.Join(state, fmt.Sprintf("%s-%d", c.Client.Cluster(), c.dir.Ino))
}

func require(c *cobra.Command, flags ...string) {
	c.PreRunE = func(*cobra.Command, []string) error {
		for _, name := range flags {
			if f := c.Flag(name); f.Value.String() == "" {
				return fmt.Errorf("give --%s, the %s", name, strings.ReplaceAll(f.Usage, "`", ""))
			}
		}
		return nil
	}
}

func parseReadAhead(text string) (uint64, error) {
	size, err := conf.ParseSize(text)
	if err == nil && (size < transfer.MinReadAhead || int64(size) > memory.Available()/2) {
		err = errors.New("give at least 64MiB, and at most half of this host's memory")
	}
	return uint64(size), err
}

func importRunCommand() *cobra.Command {
	const long = `The first pass copies everything into a new or empty directory, and each later one what has changed. A pass that was
interrupted goes on where it stopped. Until 'varve import finish' the directory is a read-only mirror, which shows the
last complete pass.

`
	var im importing
	return im.command("run DIR", "copy what has changed in MooseFS since the last pass", long, func() error {
		err := im.with(func(imp *transfer.Import) error {
			return im.claimed(func(t *receive.Target) error { return imp.Run(im.ctx, t) })
		})
		if err == nil && !im.last.Proven {
			im.warn("writes may have been missed, so 'varve import finish' will read all data on both sides; to keep that out of " +
				"the downtime, run this command once with --compare")
		}
		if err == nil && len(im.last.Unreadable) > 0 {
			return errors.New("MooseFS cannot read the files above, so they are empty and have mode 0; each pass tries them again")
		}
		if err == nil && len(im.last.Uncompared) > 0 {
			return errors.New("MooseFS cannot read the files above, so their copies may be outdated; each pass tries them again")
		}
		return err
	})
}

func importFinishCommand() *cobra.Command {
	const long = `It lists the clients, which need Linux 5.2 or RHEL 8. If you have typed the command, it asks whether you have checked them.
It names the mounts that can still write, and compares every directory with MooseFS; after a gap in the changelogs also
all data. It refuses if MooseFS changes meanwhile, and names the files and mounts. Otherwise it makes the directory
writable, and sets the quotas. --metadata must be the directory of a master or metalogger that runs, and no copy.

`
	var im importing
	c := im.command("finish DIR", "make the last pass, and end the import", long, im.finish)
	im.ending.Confirm = im.confirmClients
	c.Flags().BoolVar(&im.yes, "yes", false, "do not ask whether the clients can mount Varve")
	c.Flags().DurationVar(&im.ending.Quiet, "quiet", 15*time.Second, "`time` for which MooseFS must not change")
	c.Flags().BoolVar(&im.ending.SkipUnreadable, "skip-unreadable", false, "finish though MooseFS cannot read some files: those that a "+
		"pass must copy are left empty, with mode 0, and those that it only compares keep their earlier copy")
	return c
}

func (im *importing) finish() error {
	err := im.with(func(imp *transfer.Import) error {
		if im.found == nil {
			if err := imp.Complete(im.ctx); !errors.Is(err, transfer.ErrNotBegun) {
				return err
			}
		}
		return im.claimed(func(t *receive.Target) error { return imp.Finish(im.ctx, t, im.ending) })
	})
	if errors.Is(err, transfer.ErrUnreadable) {
		return errors.New("MooseFS cannot read the files above; bring their chunkservers back, mend them with mfsfilerepair, " +
			"remove them, or give --skip-unreadable")
	}
	if err == nil {
		im.say("the import is finished, and %s is writable; 'varve import verify' compares it with MooseFS", output.Printable(im.path))
	}
	return err
}

// with opens both sides and the state. It removes a directory that it has made, unless a pass has begun there.
func (im *importing) with(work func(*transfer.Import) error) (err error) {
	mount, err := source.OpenMount(im.from)
	if err != nil {
		return err
	}
	defer mount.Close()
	if _, err := mount.Version(im.ctx); err != nil {
		return err
	}
	if debug.SetMemoryLimit(-1) == math.MaxInt64 { // the metadata takes what it needs
		debug.SetMemoryLimit(memory.Available() / 4 * 3)
	}
	if err := im.open(); err != nil {
		return err
	}
	if im.dir.Ino == 0 {
		if err := im.makeDir(); err != nil {
			return err
		}
		defer func() {
			if err != nil && im.found == nil {
				_ = im.unmake() // an empty directory does no harm
			}
		}()
	}
	imp, err := transfer.Open(transfer.Config{
		Metadata: source.Directory(im.metadata), Source: mount, Site: &im.Site, Dir: im.dir, Anew: im.anew,
		Restart: im.restart, Compare: im.compare, State: im.stateDir(im.state),
		Writers: im.nameWriters, Comparing: im.comparing, Compared: im.compared,
		Limit: valueOr(im.limit, 0), ReadAhead: valueOr(im.readAhead, uint64(min(defaultReadAhead, memory.Available()/8))),
		DefineClass: im.defineClass, Passed: im.passed, Planned: func(p *plan.Plan) {
			defer im.hideStatus()()
			printLosses(im.out, p)
			if im.noteClients(p.Clients); mount.WaitsForLostChunks() {
				im.warn("each lost chunk will hold the pass up for minutes; mount MooseFS with -o mfserroronlostchunk")
			}
		},
	})
	if err != nil {
		return err
	}
	defer imp.Close()
	im.showStatus = func() func() { return output.Status(func() string { return describeProgress(imp.Progress()) }) }
	im.endStatus = im.showStatus()
	defer func() { im.endStatus() }()
	return work(imp)
}

// hideStatus clears the last line of the terminal for messages.
func (im *importing) hideStatus() (show func()) {
	im.endStatus()
	return func() { im.endStatus = im.showStatus() }
}

func isImport(m *wire.Mirror) bool {
	return m.Source == "" && (m.Newest == nil || transfer.IsOwn(m.Newest.Name)) && (m.Receipt == nil || transfer.IsOwn(m.Receipt.Snap.Name))
}

// claimed makes the directory a mirror, if it is none yet, and claims that.
func (im *importing) claimed(work func(*receive.Target) error) error {
	if m := im.found; m == nil {
		if _, used, err := im.contents(); err != nil {
			return err
		} else if used {
			return errInUse
		}
		if err := receive.Set(im.ctx, im.dir, wire.MirrorSettings{}); err != nil {
			return err
		}
	} else if !isImport(m) {
		return errors.New("the directory is a mirror of something else; name a new or empty one")
	}
	t, err := receive.Claim(im.ctx, im.dir, false)
	if err != nil {
		return err
	}
	if m, err := t.Mirror(im.ctx); err != nil {
		return err
	} else if m.Upgraded {
		return im.failedPass(t, work(t))
	}
	return im.failedPass(t, errors.New("a master is older than 0.5.0, or has not been heard of; upgrade all masters first"))
}

// failedPass ends a new mirror to which nothing was sent, or says how to go on. cause may be nil.
func (im *importing) failedPass(t *receive.Target, cause error) error {
	if cause == nil {
		return nil
	}
	full, ending := status.CodeOf(cause) == status.NoSpace, errors.Is(cause, transfer.ErrEnding)
	if cause = im.explain(cause); full {
		cause = fmt.Errorf("%w\na strict class that cannot be met also causes this; see 'varve class list'", cause)
	}
	ctx, cancel := pull.Cleanup(im.ctx)
	defer cancel()
	m, err := t.Mirror(ctx)
	switch {
	case err != nil && ending:
		return fmt.Errorf("%w\nthe directory may be writable, but lacks its quotas until the same command has succeeded", cause)
	case errors.Is(err, status.Perm):
		return errors.New("another command has called the import off or taken it over, or the session has ended; see 'varve mirror status'")
	case err != nil:
	case m.Receipt != nil:
		im.found = m
		if im.restart {
			return fmt.Errorf("%w\nthe same command without --restart resumes this pass", cause)
		}
		return fmt.Errorf("%w\nthe same command resumes this pass; --restart drops it and begins a new one", cause)
	case m.Newest != nil:
		if im.found = m; im.ctx.Err() != nil {
			return fmt.Errorf("%w; the copy stays read-only, and you can repeat the command", cause)
		}
	case im.found == nil:
		return errors.Join(cause, t.Promote(ctx, 0))
	}
	return cause
}

// defineClass replaces no class: the operator may have given it another rule.
func (im *importing) defineClass(ctx context.Context, c manifest.Class, changed bool) error {
	defer im.hideStatus()()
	tool, err := im.Tool(ctx)
	if err != nil {
		return err
	}
	defer tool.Close()
	entry := classes.OfMooseFS(c.Name, c.Definition)
	switch outcome, err := entry.Import(ctx, tool.Target(im.Client.Root()), false); {
	case err != nil:
		return fmt.Errorf("class %s cannot be imported: %w; rename or change it with mfsscadmin", output.Printable(c.Name), err)
	case outcome == classes.Skipped && changed:
		im.warn("class %s has changed in MooseFS, but stays as it is in Varve; follow with 'varve class change'", output.Printable(c.Name))
	case outcome == classes.Skipped:
		im.say("class %s exists in Varve, and stays as it is", output.Printable(c.Name))
	default:
		im.say("class %s is %s", output.Printable(c.Name), outcome)
	}
	return nil
}

func (im *importing) nameWriters(mounts []string) {
	defer im.hideStatus()()
	im.warn("these mounts can still write to MooseFS, and nothing that they write after this command is copied: %s; check with "+
		"'mfscli -SMS' that all active ones are read-only. Until the directory is writable, Ctrl-C does no harm", strings.Join(mounts, ", "))
}

func (im *importing) comparing() {
	defer im.hideStatus()()
	im.say("comparing all data with MooseFS; after Ctrl-C the same command goes on with that")
}

func (im *importing) compared(bytes uint64, differing int) {
	defer im.hideStatus()()
	im.say("%s compared; chunks to copy again: %d", units.Bytes(bytes), differing)
}

func (im *importing) passed(r *transfer.Result) {
	defer im.hideStatus()()
	im.last = r
	if r.Gap {
		im.warn("the changelogs lack lines since the last pass, so each file with a new ctime was copied whole; raise " +
			"BACK_LOGS, and set CHANGELOG_SAVE_MODE = 1 before you restart the master")
	}
	if r.Behind {
		im.warn("%s lacks the newest changes of MooseFS; check that its metalogger runs", output.Printable(im.metadata))
	}
	for _, path := range r.Unreadable {
		im.warn("%s cannot be read in MooseFS", output.Printable(path))
	}
	for _, path := range r.Uncompared {
		im.warn("%s cannot be read in MooseFS; it keeps its earlier copy, which was not compared", output.Printable(path))
	}
	what := "the pass"
	if r.Resumed {
		what = "the rest of the pass"
	}
	im.say("%s took %v: %d inodes new or changed, %d names removed, %s read, %s shared", what, r.Took.Round(10*time.Millisecond),
		r.Changed, r.Removed, units.Bytes(r.Read), units.Bytes(r.Shared))
	if im.say("the copy is as of %s", r.Time.Format(time.DateTime)); r.Again > 0 {
		im.say("%d files were moved or replaced before they had been read; the next pass sees to them", r.Again)
	}
}
