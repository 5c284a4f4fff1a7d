package replica

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxFilled = 65536 // runs that a wire.ReadReply or a wire.MapReply holds

	// SureSparse is the length up to which no sparse read is refused for its number of runs.
	SureSparse = 2 * maxFilled
)

// CheckRuns returns status.TooBig if a reply cannot hold n runs of data.
func CheckRuns(n int) error {
	if n > maxFilled {
		return status.Errorf(status.TooBig, "%d runs of data, and a reply holds %d", n, maxFilled)
	}
	return nil
}

// SparseSpan returns which bytes answer a wire.Read with Sparse: those from the first of the runs of data to the end of
// the last, or none. filled are the runs among the bytes that were asked for. The error is status.TooBig if a reply
// cannot hold them; the reader then asks for less at a time.
//
// filled must be found before the bytes are read. A write that comes in between then shows as the old bytes or the new
// ones. In the other order its run would come with the zeros of the hole that it has filled.
func SparseSpan(filled []wire.Range) (wire.Range, error) {
	if err := CheckRuns(len(filled)); err != nil || len(filled) == 0 {
		return wire.Range{}, err
	}
	first, last := filled[0], filled[len(filled)-1]
	return wire.Range{Off: first.Off, Len: last.Off + last.Len - first.Off}, nil
}

// SumOfRuns is wire.DigestReply.Runs for the map of a replica, in which neighbours are joined.
func SumOfRuns(filled []wire.Range) uint32 {
	b := make([]byte, 0, 8*len(filled))
	for _, g := range filled {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, g.Off), g.Len)
	}
	return chunk.Sum(b)
}
