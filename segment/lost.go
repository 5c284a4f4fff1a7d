package segment

import (
	"errors"
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// A lost piece stands for bytes that no copy had when this one was made. It is zeros under the complement of their
// sum. So it fails like damage wherever bytes are used, and yet is told from damage where they are only kept.

// ErrLost is in the error of a read that has met a lost piece. The disk is not to blame.
var ErrLost = status.Errorf(status.Corrupt, "a block is lost in all copies")

// ErrUnreadable is in the error of a read that the disk has refused. Unlike wrong bytes that may pass, as with a cable.
var ErrUnreadable = status.Errorf(status.Corrupt, "the disk does not read it")

// readError is the error of a read that has met damage.
func readError(id chunk.ID, err error) error {
	if errors.Is(err, ErrUnreadable) {
		return fmt.Errorf("chunk %v: %w", id, err)
	}
	return status.Errorf(status.Corrupt, "chunk %v: %v", id, err)
}

// lostPiece reports whether a stored piece is a lost one.
func lostPiece(sum uint32, piece []byte) bool { return sum == ^chunk.Sum(piece) && blank(piece) }

// verifyKept is chunk.Verify that lets lost pieces pass.
func verifyKept(sums []uint32, off uint32, data []byte) (bad int) {
	if bad = chunk.Verify(sums, off, data); bad < 0 || len(sums) != chunk.Pieces(off, uint32(len(data))) {
		return bad
	}
	for k, sum := range sums {
		n := min(blockSize-off%blockSize, uint32(len(data)))
		if sum != chunk.Sum(data[:n]) && !lostPiece(sum, data[:n]) {
			return k
		}
		off, data = off+n, data[n:]
	}
	return -1
}

// Lose adds n lost bytes at off, which lie in one block. Reads of them fail with ErrLost until they are overwritten.
func (imp *Import) Lose(off, n uint32) error {
	if n == 0 || off >= chunk.Size || n > blockSize-off%blockSize {
		return status.Errorf(status.Invalid, "chunk %v: loss of %d bytes at %d", imp.id, n, off)
	}
	imp.store.mu.Lock()
	imp.writes |= flagIncomplete
	imp.store.mu.Unlock()
	zeros := make([]byte, n)
	return imp.add(off, zeros, []uint32{^chunk.Sum(zeros)})
}

// Completed ends Info.Incomplete of a chunk that has a version. The caller has read all of it.
func (r Repair) Completed(id chunk.ID, v chunk.Version) error {
	defer r.Store.Push()
	return clearFlag(r.Store, id, v, flagIncomplete)
}
