package listing

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// MissingScan calls found for chunks without a valid copy, from a position on, until found returns false or it has done
// enough for one step. It returns where to go on; 0: that was the end.
type MissingScan func(at uint64, found func(chunk.ID, wire.MissingChunk) bool) (next uint64)

// Missing lists the chunks that a scan finds from a position on, with the paths of all files that share them.
func Missing(st *state.State, scan MissingScan, from uint64) Job[wire.MissingList] {
	reply := &wire.MissingList{Chunks: []wire.MissingChunk{}, Next: from}
	return func() *wire.MissingList {
		limit := min(len(reply.Chunks)+pathsPerStep, pageSize)
		reply.Next = scan(reply.Next, func(id chunk.ID, c wire.MissingChunk) bool {
			c.Paths = chunkPaths(st, id, inode.Ino(c.Ino))
			reply.Chunks = append(reply.Chunks, c)
			return len(reply.Chunks) < limit
		})
		if reply.Next != 0 && len(reply.Chunks) < pageSize {
			return nil
		}
		return reply
	}
}
