package listing

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// DiskScan is a MissingScan for the chunks that have a copy on one disk.
type DiskScan func(at uint64, found func(chunk.ID, wire.DiskChunk) bool) (next uint64)

// OnDisk lists the chunks that a scan finds from a position on, with the paths of all files that share them.
func OnDisk(st *state.State, scan DiskScan, from uint64) Job[wire.DiskFileList] {
	reply := &wire.DiskFileList{Chunks: []wire.DiskChunk{}, Next: from}
	return func() *wire.DiskFileList {
		limit := min(len(reply.Chunks)+pathsPerStep, pageSize)
		reply.Next = scan(reply.Next, func(id chunk.ID, c wire.DiskChunk) bool {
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
