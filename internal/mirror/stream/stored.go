package stream

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/varvefs/varve/internal/data/delta"
)

// Stored is a stream in regular files, which can be read more than once.
type Stored struct {
	Parts  []string
	Header delta.Header // zero if it is damaged
}

// Open is Join for Salvage: it gives zeros for the sectors that a disk cannot read.
func (s Stored) Open() (io.ReadCloser, int64, error) { return join(s.Parts, true) }

// Chain sorts files into streams, of which each builds on the one before. If a header is damaged, it keeps their order.
func Chain(names []string) ([]Stored, error) {
	var streams []Stored
	names = byNumbers(withoutSidecars(names))
	for i, name := range names {
		if _, begins := headerOf([]string{name}); i == 0 || begins || ofTwoSplits(names[i-1], name) {
			streams = append(streams, Stored{})
		}
		s := &streams[len(streams)-1]
		s.Parts = append(s.Parts, name)
	}
	for i := range streams {
		streams[i].Header, _ = headerOf(streams[i].Parts)
	}
	if !slices.ContainsFunc(streams, func(s Stored) bool { return s.Header.Snap.UUID.IsZero() }) {
		sortByBases(streams)
	}
	for i := 1; i < len(streams); i++ {
		before, h := streams[i-1].Header.Snap, streams[i].Header
		if !before.UUID.IsZero() && !h.Snap.UUID.IsZero() && h.Base.UUID != before.UUID {
			return nil, fmt.Errorf("%s does not build on the snapshot %q of %s; give one full stream, and each difference since then",
				streams[i].Parts[0], before.Name, streams[i-1].Parts[0])
		}
	}
	return streams, nil
}

// ofTwoSplits tells streams apart even if the second has lost its beginning.
func ofTwoSplits(a, b string) bool {
	return prefixOfPart(filepath.Base(a)) != prefixOfPart(filepath.Base(b))
}

func sortByBases(streams []Stored) {
	bases := map[delta.UUID]delta.UUID{}
	for _, s := range streams {
		bases[s.Header.Snap.UUID] = s.Header.Base.UUID
	}
	depth := func(s Stored) (n int) {
		for id := s.Header.Base.UUID; !id.IsZero() && n <= len(streams); id = bases[id] {
			n++
		}
		return n
	}
	slices.SortStableFunc(streams, func(a, b Stored) int { return depth(a) - depth(b) })
}

// headerOf leaves errors to the reader of the whole stream. Either the magic bytes or a header show that one begins.
func headerOf(parts []string) (h delta.Header, begins bool) {
	in, _, err := Join(parts)
	if err != nil {
		return h, false
	}
	defer in.Close()
	r := reader{frames: frameReader{in: in}}
	begins = r.frames.begin() == nil
	if r.items, err = r.frames.next(); err == nil && r.items[0] == tagHeader {
		begins = pass(&r, func(found delta.Header) error { h = found; return nil }) == nil
	}
	return h, begins
}
