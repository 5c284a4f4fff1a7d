package replica

import (
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The rules for Disk.Import: it asks a source which ranges of the chunk have data, and reads them block by block.

// TrySources calls ask for the servers of loc other than self, from the one at index first on, until one succeeds. It
// returns the last error.
func TrySources(loc *wire.ChunkLoc, self chunk.Server, first int, ask func(wire.Replica) error) error {
	var err error = status.Errorf(status.NoChunk, "no other server to copy from")
	for i := range loc.Replicas {
		if r := loc.Replicas[(first+i)%len(loc.Replicas)]; r.Server != self {
			if err = ask(r); err == nil {
				break
			}
		}
	}
	return err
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

// Runs groups the Blocks of ranges: each group lies between two multiples of so many blocks, and has at most so many.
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
