// Package changes implements 'varve changes', which reads a feed of changes, and 'varve changes record', which writes
// one. It has no state.
package changes

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/feed"
)

// ExitGap is the exit status of a reader whose error is feed.ErrGap.
const ExitGap = 3

const (
	pollEvery  = 50 * time.Millisecond
	writeBytes = 64 << 10
)

// Command is 'varve changes'.
func Command() *cobra.Command {
	const short = "print what has changed in the file system, with whole paths"
	var follow, latest bool
	var after string
	c := &cobra.Command{Use: "changes DIR", Short: short, Args: cobra.ExactArgs(1), Long: output.Sentence(short) +
		`DIR is the directory of a feed on a mount, which 'varve changes record' writes. Each change is a line of JSON with
a cursor. To go on later without missing or repeating one, give the last cursor to --after.

The exit status is 3 if changes are missing, as after a restored backup. See docs/operating/changes.md.`}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for further changes")
	c.Flags().StringVar(&after, "after", "", "begin behind the record with this `cursor` (default: with the oldest record)")
	c.Flags().BoolVar(&latest, "latest", false, "print only the cursor of the newest record")
	c.RunE = func(c *cobra.Command, args []string) error {
		signal.Reset(syscall.SIGINT, syscall.SIGTERM) // they shall end it also while it waits for a mount or a pipe
		var from *feed.Cursor
		if c.Flags().Changed("after") { // also if it is empty: a script has lost its cursor
			from = new(feed.Cursor)
			if err := from.UnmarshalText([]byte(strings.TrimSpace(after))); err != nil {
				return fmt.Errorf("--after: %w", err)
			}
		}
		switch dir := args[0]; {
		case latest && (follow || from != nil):
			return errors.New("--latest goes with neither --follow nor --after")
		case dir == "" || strings.HasPrefix(dir, "varve:"):
			return errors.New("name the feed's directory by its path on a mount")
		case latest:
			return explain(dir, printLatest(c.OutOrStdout(), os.DirFS(dir)))
		default:
			return explain(dir, printRecords(c.OutOrStdout(), os.DirFS(dir), from, follow))
		}
	}
	c.AddCommand(recordCommand())
	return c
}

// explain adds the directory and the remedy to an error.
func explain(dir string, err error) error {
	var remedy string
	switch failed, isPath := errors.AsType[*fs.PathError](err); {
	case err == nil:
		return nil
	case errors.Is(err, feed.ErrGap):
		remedy = "; take a new cursor with --latest, and then read the tree again"
	case errors.Is(err, feed.ErrNoFeed):
		remedy = "; 'varve status' lists the feeds, and 'varve changes record' begins one"
	case errors.Is(err, feed.ErrDamaged):
		remedy = "; restart its recorder, which writes the rest again"
	case isPath && failed.Path == ".":
		err = failed.Err
	}
	return fmt.Errorf("%s: %w%s", output.Printable(dir), err, remedy)
}

func printLatest(out io.Writer, dir fs.FS) error {
	end, err := feed.EndOf(dir)
	if err == nil {
		_, err = fmt.Fprintln(out, end.Cursor)
	}
	return err
}

// printRecords writes whole lines, so that a signal leaves none half written in a file.
func printRecords(to io.Writer, dir fs.FS, after *feed.Cursor, follow bool) error {
	r, err := feed.Open(dir, after)
	if err != nil {
		return err
	}
	defer r.Close()
	for lines := []byte(nil); ; {
		_, line, end := r.Next()
		if lines = append(lines, line...); len(lines) >= writeBytes || len(lines) > 0 && end != nil {
			if _, err := to.Write(lines); err != nil {
				return err
			}
			lines = lines[:0]
		}
		switch {
		case end == nil:
		case !errors.Is(end, io.EOF):
			return end
		case !follow:
			return nil
		default:
			time.Sleep(pollEvery)
		}
	}
}
