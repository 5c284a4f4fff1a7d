package replica

import (
	"cmp"
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The rules for Disk.Import: it asks a source which ranges of the chunk have data, and reads them block by block.

// TrySources calls ask for the servers of loc other than self, from the one at index first on, until one succeeds. For
// the error see readplan.Worse.
func TrySources(loc *wire.ChunkLoc, self chunk.Server, first int, ask func(wire.Replica) error) error {
	var failure error
	for i := range loc.Replicas {
		if r := loc.Replicas[(first+i)%len(loc.Replicas)]; r.Server != self {
			err := ask(r)
			if err == nil {
				return nil
			}
			failure = readplan.Worse(failure, err)
		}
	}
	return cmp.Or(failure, status.Errorf(status.NoChunk, "no other server to copy from"))
}

// MapDamaged begins a copy with wire.Replicate.Heal. It asks all servers of loc for their extent maps, and returns the
// servers that answered and one of the maps. all is true if no other server can have the chunk's version, so that a
// block which sources lack is lost.
func MapDamaged(
	loc wire.ChunkLoc, ask func(wire.Replica) ([]wire.Range, error),
) (sources wire.ChunkLoc, ranges []wire.Range, all bool, err error) {
	sources, all = loc, true
	sources.Replicas = nil
	for _, r := range loc.Replicas {
		switch its, failure := ask(r); {
		case failure == nil:
			sources.Replicas, ranges = append(sources.Replicas, r), its
		case status.CodeOf(failure) != status.StaleVersion:
			all = false
			fallthrough
		default:
			err = readplan.Worse(err, failure)
		}
	}
	if len(sources.Replicas) > 0 {
		err = nil
	}
	return sources, ranges, all, err
}

// CopyAround continues after the copy of range g has ended with err. If err is status.Corrupt, it calls try for both
// halves, and so on down to single blocks. lose is called for each block that no source can read, and may return an
// error to stop.
func CopyAround(g wire.Range, err error, try func(wire.Range) error, lose func(wire.Range, error) error) error {
	if status.CodeOf(err) != status.Corrupt {
		return err
	}
	at, ok := readplan.Middle(g.Off, g.Len)
	if !ok {
		return lose(g, err)
	}
	for _, half := range [...]wire.Range{{Off: g.Off, Len: at - g.Off}, {Off: at, Len: g.Off + g.Len - at}} {
		if err := CopyAround(half, try(half), try, lose); err != nil {
			return err
		}
	}
	return nil
}

// CheckRanges refuses a source's ranges if one is empty or lies outside a chunk.
func CheckRanges(ranges []wire.Range) error {
	for _, g := range ranges {
		if g.Len == 0 || uint64(g.Off)+uint64(g.Len) > chunk.Size {
			return status.Errorf(status.BadMessage, "range of %d bytes at %d", g.Len, g.Off)
		}
	}
	return nil
}

// Blocks cuts ranges at the multiples of size.
func Blocks(ranges []wire.Range, size uint32) iter.Seq[wire.Range] {
	return func(yield func(wire.Range) bool) {
		for _, r := range ranges {
			for r.Len > 0 {
				n := min(r.Len, size-r.Off%size)
				if !yield(wire.Range{Off: r.Off, Len: n}) {
					return
				}
				r.Off, r.Len = r.Off+n, r.Len-n
			}
		}
	}
}

// Runs groups the Blocks of ranges. A group has at most blocks members, and crosses no multiple of size*blocks.
func Runs(ranges []wire.Range, size, blocks uint32) iter.Seq[[]wire.Range] {
	return func(yield func([]wire.Range) bool) {
		var run []wire.Range
		for b := range Blocks(ranges, size) {
			if len(run) == int(blocks) || len(run) > 0 && run[0].Off/(size*blocks) != b.Off/(size*blocks) {
				if !yield(run) {
					return
				}
				run = nil
			}
			run = append(run, b)
		}
		if len(run) > 0 {
			yield(run)
		}
	}
}

// CheckBlock refuses a source's answer of size bytes if it lacks bytes or checksums of the block.
func CheckBlock(block wire.Range, size int, sums []uint32) error {
	if size != int(block.Len) || len(sums) != chunk.Pieces(block.Off, block.Len) {
		return status.Errorf(status.BadMessage,
			"%d bytes and %d checksums for %d bytes at %d", size, len(sums), block.Len, block.Off)
	}
	return nil
}
