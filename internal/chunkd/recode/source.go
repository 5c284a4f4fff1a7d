package recode

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// source is a chunk that is read: a part, an overlay, or a chunk without a stripe. Nothing writes to it, so the map of
// one replica holds for the bytes of all.
type source struct {
	cluster Cluster
	loc     wire.ChunkLoc
	filled  []wire.Range // the extent map; set by readMap
}

// newSource returns a source that prefers the replica on the chunkserver self.
func newSource(c Cluster, loc wire.ChunkLoc, self chunk.Server) *source {
	if i := slices.IndexFunc(loc.Replicas, func(r wire.Replica) bool { return r.Server == self }); i > 0 {
		loc.Replicas = slices.Concat(loc.Replicas[i:], loc.Replicas[:i])
	}
	return &source{cluster: c, loc: loc}
}

// damageError is a chunkserver's report that it cannot read what it has stored. Bytes that change in transit are
// status.Corrupt, too, but a retry may succeed.
type damageError struct{ error }

func (e damageError) Unwrap() error { return e.error }

// answered wraps an error from the Cluster in a damageError if it is status.Corrupt.
func answered(err error) error {
	if status.CodeOf(err) == status.Corrupt {
		return damageError{err}
	}
	return err
}

func isDamage(err error) bool { return errors.As(err, new(damageError)) }

// try calls ask for one replica after the other, until a call succeeds. It returns a damageError only if all replicas
// that have the version are damaged.
func (s *source) try(ask func(wire.Replica) error) error {
	var err error = status.Errorf(status.NoChunk, "no chunkserver has it")
	for i, r := range s.loc.Replicas {
		switch failure := ask(r); {
		case failure == nil:
			return nil
		case i > 0 && status.CodeOf(failure) == status.StaleVersion: // this replica is outdated: keep the earlier error
		case i == 0 || !isDamage(failure) || status.CodeOf(err) == status.StaleVersion:
			err = failure
		}
	}
	if status.CodeOf(err) == status.DiskFailed { // the master would blame a disk of this chunkserver
		err = status.Errorf(status.NoChunk, "%v", err)
	}
	return fmt.Errorf("reading chunk %v: %w", s.loc.Chunk, err)
}

// readMap fetches the source's extent map into s.filled.
func (s *source) readMap() error {
	return s.try(func(r wire.Replica) error {
		filled, err := s.cluster.Map(r, &wire.Map{Chunk: s.loc.Chunk, Min: s.loc.Min, Version: s.loc.Version})
		if err != nil {
			return answered(err)
		}
		end := uint32(0)
		for _, g := range filled {
			if g.Len == 0 || g.Off < end || uint64(g.Off)+uint64(g.Len) > chunk.Size {
				return status.Errorf(status.BadMessage, "a map with %d bytes at %d after %d", g.Len, g.Off, end)
			}
			end = g.Off + g.Len
		}
		s.filled = filled
		return nil
	})
}

// runs returns the runs of data that overlap off..end, without cutting them to that range.
func (s *source) runs(off, end uint32) []wire.Range {
	first := sort.Search(len(s.filled), func(i int) bool { return s.filled[i].Off+s.filled[i].Len > off })
	rest := s.filled[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Off >= end })]
}

// span returns the whole blocks from the first data in off..end to the last. off is the beginning of a block.
func (s *source) span(off, end uint32) (from, to uint32) {
	runs := s.runs(off, end)
	if len(runs) == 0 {
		return off, off
	}
	last := runs[len(runs)-1]
	return max(off, runs[0].Off/chunk.Block*chunk.Block), ceil(min(end, last.Off+last.Len), chunk.Block) * chunk.Block
}

// read fills b, at most ioSize bytes, with the blocks from off on. Holes at either end are not asked for.
func (s *source) read(off uint32, b blocks) error {
	from, to := s.span(off, off+b.size())
	b.cut(0, from-off).clear()
	b.cut(to-off, b.size()).clear()
	if from == to {
		return nil
	}
	b = b.cut(from-off, to-off)
	return s.try(func(r wire.Replica) error {
		n, sums, err := s.cluster.Read(r, &wire.Read{
			Chunk: s.loc.Chunk, Min: s.loc.Min, Version: s.loc.Version, Off: from, Len: b.size(), Background: true,
		}, b.data)
		switch {
		case err != nil:
			return answered(err)
		case n != len(b.data):
			return status.Errorf(status.BadMessage, "%d bytes for %d at %d", n, len(b.data), from)
		case chunk.Verify(sums, from, b.data) >= 0:
			return status.Errorf(status.Corrupt, "the bytes at %d have changed on the way", from)
		}
		copy(b.sums, sums)
		return nil
	})
}

// ceil divides and rounds up.
func ceil(n, by uint32) uint32 { return (n + by - 1) / by }
