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
	"github.com/varvefs/varve/internal/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror/extract"
	"github.com/varvefs/varve/internal/mirror/stream"
	"github.com/varvefs/varve/internal/units"
)

// inspection is one run of 'varve inspect stream'.
type inspection struct {
	files                 []string
	list, records, asJSON bool
	path, to              string
	out                   *bufio.Writer
}

func streamCommand() *cobra.Command {
	var s inspection
	c := &cobra.Command{
		Use:   "stream FILE...",
		Short: "check, list or extract a stream of 'varve send', without a cluster",
		Long: "Read all of a stream of 'varve send', check it, and say what it has. Give its parts, or - for standard input.\n" +
			"--list and --extract read it twice, so they need files. Extracted files have no flags, and new ctimes and btimes.\n" +
			"Of a stream with a base, only the files that are new since then can be extracted.",
		Example: "  varve inspect stream monday.varve.*\n  varve inspect stream monday.varve --extract film/cut.edl --to restored",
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

// read shows progress unless doing is empty. It ends with ctx, also while it waits for a pipe.
func (s *inspection) read(ctx context.Context, doing string, sink delta.Sink) (err error) {
	in, size := io.NopCloser(os.Stdin), int64(0)
	if !slices.Equal(s.files, []string{"-"}) {
		if in, size, err = stream.Join(s.files); err != nil {
			return err
		}
	}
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
	return stream.Read(stream.Input(ctx, in, &done), sink)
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

func (s *inspection) index(ctx context.Context) (*extract.Index, error) {
	for _, name := range s.files {
		if info, err := os.Stat(name); name == "-" || err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is no file, and --list and --extract read a stream twice; copy it to one", name)
		}
	}
	x, sink := extract.NewIndex()
	return x, s.read(ctx, "checking", sink)
}

func (s *inspection) printList(ctx context.Context) error {
	x, err := s.index(ctx)
	if err != nil {
		return err
	}
	return s.read(ctx, "", x.List(func(e extract.Entry) error {
		name, detail := output.Printable(e.Path), fmt.Sprint(e.Size, " ", utc(e.Mtime))
		switch {
		case s.asJSON:
			return json.NewEncoder(s.out).Encode(&e)
		case e.Dir:
			name += "/"
		case e.What == extract.Linked:
			name, detail = name+" <- "+output.Printable(e.From), ""
		case e.What == extract.Removed:
			detail = ""
		}
		_, err := fmt.Fprintf(s.out, "%-7s %34s %s\n", e.What, detail, name)
		return err
	}))
}

func (s *inspection) extract(ctx context.Context) error {
	if names, err := os.ReadDir(s.to); len(names) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("%s is not empty; give --to a new directory", s.to))
	}
	x, err := s.index(ctx)
	if err == nil {
		err = os.MkdirAll(s.to, 0o700)
	}
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(s.to)
	if err != nil {
		return err
	}
	defer root.Close()
	failed := 0
	e := x.Extract(s.path, root, func(path string, why error) {
		failed++
		fmt.Fprintf(os.Stderr, "%s: %s\n", output.Printable(path), output.Message(why))
	})
	defer e.Close()
	switch err := s.read(ctx, "extracting", e); {
	case err != nil:
		return err
	case failed > 0:
		return fmt.Errorf("%d extracted, %d failed", e.Written, failed)
	case e.Written == 0:
		return fmt.Errorf("the stream adds nothing at %q; --list shows its paths", s.path)
	}
	fmt.Fprintf(s.out, "%d extracted\n", e.Written)
	return nil
}
