package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/settings"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	waitEvery   = 500 * time.Millisecond
	waitAnswer  = 10 * time.Second // a leader whose host has died closes no connection
	waitReprint = 5 * time.Second  // the reasons have counts, which change all the time
)

// waitStatus is 'varve status --wait'.
func waitStatus(c *cobra.Command, s *settings.Flags, timeout time.Duration) error {
	f, err := s.LoadTool(c, "")
	if err != nil {
		return err
	}
	keys, err := settings.ToolKeys(f.Cluster.KeyFile)
	if err != nil {
		return err
	}
	return awaitSafeStop(c.Context(), c.OutOrStdout(), timeout, func(ctx context.Context) (*wire.Status, error) {
		cl, err := admin.DialWith(ctx, f.Cluster.Masters, keys) // each time, to find the leader
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		return cl.Status(ctx)
	})
}

// awaitSafeStop fetches the status until any one machine may go down. A timeout of 0 is none.
func awaitSafeStop(ctx context.Context, out io.Writer, timeout time.Duration,
	fetch func(context.Context) (*wire.Status, error),
) error {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%v have passed", timeout))
		defer cancel()
	}
	var check stopCheck
	var printed []string
	var printedAt time.Time
	v := verdict{waits: []string{"No master answers."}}
	for begun := time.Now(); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, waitAnswer)
		st, err := fetch(attempt)
		cancel()
		switch {
		case err == nil:
			v = check.next(st, time.Since(begun))
		case slices.Contains(refusals, status.CodeOf(err)):
			return err
		case ctx.Err() == nil:
			check, v = stopCheck{}, verdict{}
			v.wait("No master answers: %s", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		switch {
		case len(v.obstacles) > 0:
			return errors.New("not every machine may go down, and waiting cannot help: " + sentences(v.obstacles))
		case len(v.waits) == 0:
			printLines(out, "note: ", v.notes)
			fmt.Fprintln(out, "any one machine may go down")
			return nil
		case !slices.Equal(v.waits, printed) && time.Since(printedAt) >= waitReprint:
			printLines(out, "waiting: ", v.waits)
			printed, printedAt = v.waits, time.Now()
		}
		select {
		case <-ctx.Done():
		case <-time.After(waitEvery):
		}
	}
	return fmt.Errorf("no machine may go down yet (%w): %s", context.Cause(ctx), sentences(v.waits))
}

// refusals are the errors that come again at each attempt.
var refusals = []status.Code{status.BadKey, status.BadVersion, status.Invalid}

func sentences(list []string) string { return output.Escape(strings.Join(list, " ")) }

func printLines(out io.Writer, prefix string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(out, prefix+output.Escape(line))
	}
}
