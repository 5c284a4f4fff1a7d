package readplan

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Verify checks that a reply has the bytes that m asked for, and that they match their checksums.
func Verify(m *wire.Read, reply *wire.ReadReply, data []byte) error {
	at, ok := extent(m.Off, m.Len, m.Sparse, reply.Filled, len(data))
	if !ok {
		return misfit(m.Chunk)
	}
	if chunk.Verify(reply.Sums, at, data) >= 0 {
		return status.Errorf(status.Corrupt, "chunk %v: what came does not match its checksums", m.Chunk)
	}
	return nil
}

// extent returns the offset at which the got bytes of the reply to a read of n bytes at off begin. ok is false if the
// reply does not fit the read, as when the chunkserver does not know Read.Sparse.
func extent(off, n uint32, sparse bool, filled []wire.Range, got int) (at uint32, ok bool) {
	if !sparse {
		return off, got == int(n)
	}
	if len(filled) == 0 {
		return off, got == 0
	}
	next, end := off, off+n
	for _, r := range filled {
		if r.Off < next || r.Off > end || r.Len > end-r.Off {
			return 0, false
		}
		next = r.Off + r.Len
	}
	return filled[0].Off, got == int(next-filled[0].Off)
}

func misfit(id chunk.ID) error {
	return status.Errorf(status.Corrupt, "chunk %v: what came is not what was asked for", id)
}
