package reader

import (
	"cmp"
	"slices"
)

// Threads, and servers such as nfsd, read several sequences through one open file. Each gets a Stream of its own.

const (
	tracksMost   = 8
	resumedAfter = 3 // times that a sequence has gone on after reads elsewhere
)

// track is where a recent sequence of reads has ended.
type track struct {
	next    int64
	resumed int
	stream  *Stream // nil: it has none of its own
}

// pick returns the Stream to which a read belongs.
func (s *Stream) pick(off, n int64) *Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.patterns == nil {
		s.patterns = new(patterns)
	}
	if s.over || n < startsFrom {
		return s
	}
	i := slices.IndexFunc(s.tracks, func(k track) bool {
		gap := max(off-k.next, k.next-off)
		return gap <= rangeSlack || k.stream != nil && gap <= seqSlack // as Stream.see has it
	})
	var k track
	if i >= 0 {
		k = s.tracks[i]
		k.resumed += min(i, 1)
		s.tracks = slices.Delete(s.tracks, i, i+1)
	}
	if k.stream == nil && k.resumed >= resumedAfter && n < blockSize { // larger requests of one stream overtake each other
		k.stream = &Stream{patterns: new(patterns)}
	}
	k.next = max(k.next, off+n)
	s.keepTracks(tracksMost - 1)
	s.tracks = slices.Insert(s.tracks, 0, k)
	return cmp.Or(k.stream, s)
}

// keepTracks ends all but the n latest tracks. mu is held.
func (s *Stream) keepTracks(n int) {
	n = min(n, len(s.tracks))
	for _, k := range s.tracks[n:] {
		if k.stream != nil {
			k.stream.Close()
		}
	}
	s.tracks = s.tracks[:n]
}
