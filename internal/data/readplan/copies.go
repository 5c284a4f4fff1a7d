package readplan

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Worse returns the error to report when two replicas have failed one read; a may be nil. From least to most important:
// status.StaleVersion, status.Corrupt, any other error. So the result is Corrupt only if no replica can have the bytes.
func Worse(a, b error) error {
	weight := func(err error) int {
		switch status.CodeOf(err) {
		case status.OK:
			return 0
		case status.StaleVersion:
			return 1
		case status.Corrupt:
			return 2
		}
		return 3
	}
	if weight(b) > weight(a) {
		return b
	}
	return a
}

// SplitCopies is Plan.Split for a read of n bytes at off that has failed at all replicas of a chunk: they may be
// damaged in different blocks.
func SplitCopies(loc *wire.ChunkLoc, off, n uint32, err error) (at uint32, ok bool) {
	if status.CodeOf(err) != status.Corrupt || len(loc.Replicas) < 2 {
		return 0, false
	}
	return Middle(off, n)
}

// Middle returns the border of a block that cuts n bytes at off in halves; false: they lie in one block.
func Middle(off, n uint32) (at uint32, ok bool) {
	all := span{off, off + n}.blocks()
	return all.from + all.len()/2/chunk.Block*chunk.Block, all.len() > chunk.Block
}
