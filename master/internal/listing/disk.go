package listing

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// DiskScan is a MissingScan for the chunks that have a copy on one disk.
type DiskScan func(at uint64, found func(chunk.ID, wire.DiskChunk) bool) (next uint64)

// OnDisk lists the chunks that a scan finds from a position on, once for each file that has them.
func OnDisk(st *state.State, scan DiskScan, from uint64) Job[wire.DiskFileList] {
	files := &chunkFiles[wire.DiskChunk]{
		st: st, scan: scan, next: from, list: []wire.DiskChunk{},
		about: func(c *wire.DiskChunk) fileFields { return fileFields{&c.Ino, &c.More, &c.Index, &c.Paths} },
	}
	return func() *wire.DiskFileList {
		if !files.step() {
			return nil
		}
		return &wire.DiskFileList{Chunks: files.list, Next: files.next}
	}
}
