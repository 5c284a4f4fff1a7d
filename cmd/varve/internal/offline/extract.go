package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror/extract"
	"github.com/varvefs/varve/internal/mirror/stream"
)

func (s *inspection) chain() ([]stream.Stored, error) {
	for _, name := range s.files {
		if info, err := os.Stat(name); name == "-" || err == nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is no file, and --list and --extract read a stream twice; copy it to one", name)
		} else if err != nil {
			return nil, err
		}
	}
	return stream.Chain(s.files)
}

// salvaging reads what is whole of a stream. It calls outside for a fault before or behind the frames.
func salvaging(ctx context.Context, doing string, stored stream.Stored, outside func(error)) extract.Reader {
	return func(sink extract.Sink) error {
		in, size, err := stored.Open()
		if err != nil {
			return err
		}
		err = withProgress(ctx, doing, in, size, func(in io.Reader) error { return stream.Salvage(in, sink) })
		if errors.Is(err, stream.ErrTrailing) || errors.Is(err, stream.ErrBeginning) {
			outside(err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", output.Printable(stored.Parts[0]), err)
		}
		return nil
	}
}

func complain(about string, why error) {
	fmt.Fprintf(os.Stderr, "%s: %s\n", output.Printable(about), output.Message(why))
}

func (s *inspection) damaged(stored stream.Stored, why error) {
	s.damages++
	complain(stored.Parts[0], why)
}

// index makes the first pass, and returns the readers for the second.
func (s *inspection) index(ctx context.Context, chain []stream.Stored, doing string) (x *extract.Index, again []extract.Reader, _ error) {
	x = extract.NewIndex()
	for i, stored := range chain {
		if stored.Header.Start.Records > 0 {
			return nil, nil, errors.New("this stream continues another one, and lacks the names of that; " + extract.Remedy)
		}
		checked := i == 0 || !stored.Header.Base.UUID.IsZero() && stored.Header.Base.UUID == chain[i-1].Header.Snap.UUID
		if err := x.Add(salvaging(ctx, "checking", stored, func(why error) { s.damaged(stored, why) }), checked); err != nil {
			return nil, nil, err
		}
		again = append(again, salvaging(ctx, doing, stored, func(error) {}))
	}
	return x, again, nil
}

func (s *inspection) printList(ctx context.Context) error {
	chain, err := s.chain()
	if err != nil || len(chain) > 1 {
		return cmp.Or(err, errors.New("--list takes one stream at a time"))
	}
	x, again, err := s.index(ctx, chain, "")
	if err == nil {
		err = x.List(again[0], s.printEntry, func(why error) { s.damaged(chain[0], why) })
	}
	if err == nil && s.damages > 0 {
		err = errors.New("the list lacks what the damaged parts had")
	}
	return err
}

func (s *inspection) printEntry(e extract.Entry) error {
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
}

func (s *inspection) extract(ctx context.Context) error {
	if names, err := os.ReadDir(s.to); len(names) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("%s is not empty; give --to a new directory", s.to))
	}
	chain, err := s.chain()
	if err != nil {
		return err
	}
	x, again, err := s.index(ctx, chain, "extracting")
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
	e := extract.Extraction{Root: root, Top: s.path, Failed: func(path string, why error) { failed++; complain(path, why) }}
	e.Gap = func(i int, after string, why error) {
		effect := "are missing, and their names with them"
		if i > 0 {
			effect = "are missing, or as in the snapshot before"
		}
		s.damaged(chain[i], fmt.Errorf("%w\n  any files that stood there, behind %q, %s", why, cmp.Or(after, "."), effect))
	}
	switch err := e.Run(x, again); {
	case err != nil:
		return err
	case s.damages > 0:
		return fmt.Errorf("%d extracted, %d failed; damaged places: %d. What has only lost its directory is at the path %s",
			e.Written, failed, s.damages, extract.LostFound)
	case failed > 0:
		return fmt.Errorf("%d extracted, %d failed", e.Written, failed)
	case e.Written == 0:
		return fmt.Errorf("the stream adds nothing at %q; --list shows its paths", s.path)
	}
	fmt.Fprintf(s.out, "%d extracted\n", e.Written)
	return nil
}
