package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// drainable is a kind of thing that can be drained.
type drainable struct {
	command string // the parent of drain and undrain
	noun    string
	names   string // how an argument may name one
	example string
	find    func(*admin.Client, context.Context, string) (wire.DrainArgs, error)
}

var (
	drainableDisk = drainable{
		"disk", "disk", "ID|[HOST[:PORT]]/DIR", "store7/srv/disk3", (*admin.Client).DiskToDrain,
	}
	drainableServer = drainable{"server", "chunkserver", "ID|HOST[:PORT]", "store7", (*admin.Client).ServerToDrain}
)

func (k *drainable) drainCommand() *cobra.Command {
	var wait, force, asJSON bool
	c := &cobra.Command{
		Use:   "drain " + k.names,
		Short: "move all copies off a " + k.noun + ", so that it can be removed",
		Long: "Move all copies off a " + k.noun + ", so that it can be removed. Nothing new is placed on it, and no copy\n" +
			"is deleted before its replacement is durable. The drain is refused if the rest of the cluster has no room\n" +
			"or could not meet a class that is in use. It goes on over failovers and restarts, until the master says\n" +
			"\"can be removed\". For a drain that is under way the command shows how far it is.\n\n" +
			"With --wait the exit code is 0 only when it can be removed.",
		Example: "  varve " + k.command + " drain --wait " + k.example,
		Args:    cobra.ExactArgs(1),
	}
	c.Flags().BoolVar(&wait, "wait", false, "wait until it can be removed; Ctrl-C ends the waiting, not the drain")
	c.Flags().BoolVar(&force, "force", false, "begin though the drain cannot end as the cluster is now")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		a := &asker{c: c, s: s}
		defer a.close()
		d, err := k.order(a, args[0], wire.DrainArgs{Force: force})
		if err != nil {
			return err
		}
		if wait {
			if d, err = a.awaitDrain(d); err != nil {
				return err
			}
		}
		return printDrain(c.OutOrStdout(), d, asJSON)
	}
	return c
}

func (k *drainable) undrainCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "undrain " + k.names,
		Short: "cancel the drain of a " + k.noun + ", and use it again",
		Long: "Cancel the drain of a " + k.noun + ", also one that has ended. It takes new chunks again, and rebalancing\n" +
			"fills it.",
		Example: "  varve " + k.command + " undrain " + k.example,
		Args:    cobra.ExactArgs(1),
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	s := settings.Add(c, "cluster")
	c.RunE = func(c *cobra.Command, args []string) error {
		a := &asker{c: c, s: s}
		defer a.close()
		d, err := k.order(a, args[0], wire.DrainArgs{Cancel: true})
		if err != nil {
			return err
		}
		return printDrain(c.OutOrStdout(), d, asJSON)
	}
	return c
}

// order begins or cancels the drain of what an operator has named.
func (k *drainable) order(a *asker, name string, args wire.DrainArgs) (*wire.DrainStatus, error) {
	if err := a.dial(); err != nil {
		return nil, err
	}
	found, err := k.find(a.cl, a.c.Context(), name)
	if err != nil {
		return nil, err
	}
	args.Server, args.Disk = found.Server, found.Disk
	d, err := a.cl.Drain(a.c.Context(), args)
	e, ok := errors.AsType[*status.Error](err)
	if ok && e.Detail != "" && e.Error() == err.Error() && slices.Contains(drainRefusals, e.Code) {
		err = errors.New(e.Detail)
	}
	return d, err
}

// drainRefusals are the codes whose detail ends with the remedy.
var drainRefusals = []status.Code{status.Busy, status.Again, status.Invalid, status.Unsupported}

const (
	drainPoll     = 500 * time.Millisecond
	drainPatience = 5 * time.Second // for one answer: a leader whose host is gone closes no connection
)

// drains asks whichever master leads now.
func (a *asker) drains(ctx context.Context) ([]wire.DrainStatus, error) {
	if err := a.dial(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, drainPatience)
	defer cancel()
	list, err := a.cl.Drains(ctx)
	if err != nil {
		a.close()
	}
	return list, err
}

// awaitDrain returns a drain when it has ended.
func (a *asker) awaitDrain(d *wire.DrainStatus) (*wire.DrainStatus, error) {
	if d.State != wire.DrainRunning {
		return d, nil
	}
	fmt.Fprintf(a.c.ErrOrStderr(), "%s is being drained: %s\n", drainTitle(d), drainProgress(d))
	w := drainWaiter{list: a.drains, notes: a.c.ErrOrStderr(), every: drainPoll}
	return w.wait(a.c.Context(), d)
}

// drainWaiter waits for the end of a drain, however long no master answers.
type drainWaiter struct {
	list  func(context.Context) ([]wire.DrainStatus, error)
	notes io.Writer // for what the operator must know, also without a terminal
	every time.Duration
}

func (w *drainWaiter) wait(ctx context.Context, d *wire.DrainStatus) (*wire.DrainStatus, error) {
	var line atomic.Pointer[string]
	show := func(text string) { line.Store(&text) }
	bar := func() (end func()) { return output.Status(func() string { return *line.Load() }) }
	show(drainBar(d))
	end, noted := bar(), ""
	defer func() { end() }()
	for d.State == wire.DrainRunning {
		select {
		case <-ctx.Done():
			return nil, drainInterrupted(d)
		case <-time.After(w.every):
		}
		list, err := w.list(ctx)
		i := slices.IndexFunc(list, func(o wire.DrainStatus) bool { return o.Server == d.Server && o.Disk == d.Disk })
		note := ""
		switch {
		case ctx.Err() != nil:
		case err != nil:
			note = "no leading master answers; the drain goes on when one does"
		case i < 0:
			return nil, errors.New("the drain of " + drainTitle(d) + " was cancelled, or it was forgotten; " +
				"'varve events' says by whom")
		default:
			d = &list[i]
			if show(drainBar(d)); d.Blocked {
				note = "the drain cannot go on: " + output.Escape(d.Waits)
			}
		}
		if cause, _, _ := strings.Cut(note, ":"); cause != noted { // figures in it may change all the time
			if noted = cause; note != "" {
				end()
				fmt.Fprintln(w.notes, note)
				end = bar()
			}
		}
	}
	return d, nil
}

func drainInterrupted(d *wire.DrainStatus) error {
	command, id := drainCommandOf(d)
	return fmt.Errorf("the drain of %s goes on, so do not remove it yet; 'varve %[2]s drain --wait %[3]s' waits again, "+
		"'varve %[2]s undrain %[3]s' cancels it", drainTitle(d), command, id)
}

// drainCommandOf returns the parent command and the argument that are about a drain.
func drainCommandOf(d *wire.DrainStatus) (command, id string) {
	if d.Disk == "" {
		return "server", d.Server
	}
	return "disk", d.Disk
}

func drainTitle(d *wire.DrainStatus) string {
	if d.Disk == "" {
		return "chunkserver " + output.Escape(d.Addr)
	}
	return fmt.Sprintf("disk %s of chunkserver %s", output.Printable(d.Path), output.Escape(d.Addr))
}

// drainProgress says what is left.
func drainProgress(d *wire.DrainStatus) string {
	text := fmt.Sprintf("%s in %d chunks left", units.Bytes(d.Bytes), d.Chunks)
	switch {
	case d.Blocked:
		return text + ", blocked"
	case d.Waits != "":
		return text + "; " + output.Escape(d.Waits)
	case d.Left >= 0:
		return text + ", about " + (time.Duration(d.Left+1) * time.Second).String()
	}
	return text
}

func drainBar(d *wire.DrainStatus) string {
	return output.Bar(d.Total-min(d.Bytes, d.Total), max(d.Total, 1)) + ", " + drainProgress(d)
}

// printDrain says where a drain stands, and what comes next.
func printDrain(out io.Writer, d *wire.DrainStatus, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(d)
	}
	title := drainTitle(d)
	command, id := drainCommandOf(d)
	forget := fmt.Sprintf("varve %s forget %s", command, id)
	if d.Last {
		forget = "varve server forget " + d.Server
	}
	switch d.State {
	case wire.DrainCancelled:
		fmt.Fprintf(out, "%s is no longer drained\n", title)
	case wire.DrainRemovable:
		fmt.Fprintf(out, "%s can be removed\n%s, then run '%s'.\n", title, d.Removal(), forget)
	case wire.DrainRemoved:
		fmt.Fprintf(out, "%s was drained, and is gone\nIf it is not to come back, run '%s'.\n", title, forget)
	default:
		fmt.Fprintf(out, "%s is being drained: %s\n", title, drainProgress(d))
		if d.Blocked {
			fmt.Fprintf(out, "The drain cannot go on: %s.\n", output.Escape(d.Waits))
		}
		fmt.Fprintf(out, "Do not remove it yet: 'varve %s drain --wait %s' says when.\n", command, id)
	}
	return nil
}
