package offline

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror/stream"
	"github.com/varvefs/varve/internal/units"
)

// inspection is one run of 'varve inspect stream'.
type inspection struct {
	files                 []string
	list, records, asJSON bool
	path, to              string
	out                   *bufio.Writer
	damages               int // that were reported
}

func streamCommand() *cobra.Command {
	var s inspection
	c := &cobra.Command{
		Use:   "stream FILE...",
		Short: "check, list or extract a stream of 'varve send', without a cluster",
		Long: "Read all of a stream of 'varve send', check it, and say what it has. Give its parts, or - for standard input.\n" +
			"--list and --extract read it twice, so they need files. Extracted files have no flags, and new ctimes and btimes.\n" +
			"--extract takes a full stream together with the differences since. Of damaged streams it gives each file that is\n" +
			"whole, reports the rest, and exits with 1.",
		Example: "  varve inspect stream monday.varve.*\n  varve inspect stream sunday.varve.* monday.varve --extract film/cut.edl --to restored",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			s.files, s.out = args, bufio.NewWriter(c.OutOrStdout())
			run := s.check
			if s.list {
				run = s.printList
			} else if c.Flags().Changed("extract") {
				run = s.extract
			}
			return cmp.Or(run(c.Context()), s.out.Flush())
		},
	}
	c.Flags().BoolVar(&s.list, "list", false, "print each path")
	c.Flags().BoolVar(&s.records, "records", false, "print each record")
	c.Flags().BoolVar(&s.asJSON, "json", false, "print JSON")
	c.Flags().StringVar(&s.path, "extract", "", "write the file or directory `PATH`; . for all")
	c.Flags().StringVar(&s.to, "to", "", "the new or empty directory `DIR` in which --extract makes PATH")
	c.MarkFlagsMutuallyExclusive("list", "records", "extract")
	c.MarkFlagsMutuallyExclusive("json", "records", "extract")
	c.MarkFlagsRequiredTogether("extract", "to")
	return c
}

// read refuses any damage.
func (s *inspection) read(ctx context.Context, doing string, sink delta.Sink) (err error) {
	in, size := io.NopCloser(os.Stdin), int64(0)
	if !slices.Equal(s.files, []string{"-"}) {
		if in, size, err = stream.Join(s.files); err != nil {
			return err
		}
	}
	err = withProgress(ctx, doing, in, size, func(in io.Reader) error { return stream.Read(in, sink) })
	if errors.Is(err, stream.ErrCut) || errors.Is(err, stream.ErrDamaged) {
		err = fmt.Errorf("%w\n--extract gives the files that are whole", err)
	}
	return err
}

// withProgress shows none if doing is empty. Reads end with ctx, also while they wait for a pipe.
func withProgress(ctx context.Context, doing string, in io.ReadCloser, size int64, read func(io.Reader) error) error {
	defer func() {
		if ctx.Err() == nil { // else a read may still be under way
			_ = in.Close()
		}
	}()
	var done atomic.Int64
	if doing != "" {
		defer output.Status(func() string {
			if size == 0 {
				return doing + " " + units.Bytes(uint64(done.Load()))
			}
			return doing + " " + output.Bar(uint64(min(done.Load(), size)), uint64(size))
		})()
	}
	return read(stream.Input(ctx, in, &done))
}

func utc(nanos int64) string { return time.Unix(0, nanos).UTC().Format(time.RFC3339) }

func describe(s delta.Snap) string {
	if s.UUID.IsZero() {
		return "none"
	}
	return fmt.Sprintf("%s, taken %s, %v", output.Printable(s.Name), utc(s.Time), s.UUID)
}

func (s *inspection) check(ctx context.Context) error {
	if s.records {
		return s.read(ctx, "", &stream.Summary{Dump: s.out})
	}
	var sum stream.Summary
	err := s.read(ctx, "checking", &sum)
	if err != nil {
		return err
	}
	if sum.Lost > 0 {
		err = fmt.Errorf("files that the sender could not read: %d; --list shows them as lost", sum.Lost)
	}
	if s.asJSON {
		return cmp.Or(json.NewEncoder(s.out).Encode(&sum), err)
	}
	fmt.Fprintf(s.out, "snapshot  %s\nbase      %s\n", describe(sum.Snap), describe(sum.Base))
	if sum.Start.Records > 0 {
		fmt.Fprintf(s.out, "resumes   another stream, after %d records\n", sum.Start.Records)
	}
	fmt.Fprintf(s.out, "names     %d added, %d removed\ninodes    %d new or changed\ndata      %s\nchecksums all match\n",
		sum.Added, sum.Removed, sum.Inodes, units.Bytes(sum.Bytes))
	return err
}
