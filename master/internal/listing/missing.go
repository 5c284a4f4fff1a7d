package listing

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// MissingScan calls found for chunks without a valid copy, from a position on, until found returns false or it has done
// enough for one step. It returns where to go on; 0: that was the end.
type MissingScan func(at uint64, found func(chunk.ID, wire.MissingChunk) bool) (next uint64)

// Missing lists the chunks that a scan finds from a position on, once for each file that has them.
func Missing(st *state.State, scan MissingScan, from uint64) Job[wire.MissingList] {
	files := missingFiles(st)
	files.scan, files.next = scan, from
	return func() *wire.MissingList {
		if !files.step() {
			return nil
		}
		return &wire.MissingList{Chunks: files.list, Next: files.next}
	}
}

// Chunks lists some chunks in the same form, as a page that goes on at next. Chunks that many files share have fewer entries
// once the page is full.
func Chunks(st *state.State, ids []chunk.ID, next uint64) Job[wire.MissingList] {
	files := missingFiles(st)
	for _, id := range ids {
		files.add(id, wire.MissingChunk{ID: id.String()}, max(1, pageSize-len(files.list)))
	}
	files.scan = func(uint64, func(chunk.ID, wire.MissingChunk) bool) uint64 { return 0 }
	return func() *wire.MissingList {
		if !files.step() {
			return nil
		}
		return &wire.MissingList{Chunks: files.list, Next: next}
	}
}

func missingFiles(st *state.State) *chunkFiles[wire.MissingChunk] {
	return &chunkFiles[wire.MissingChunk]{
		st: st, list: []wire.MissingChunk{},
		about: func(c *wire.MissingChunk) fileFields { return fileFields{&c.Ino, &c.More, &c.Index, &c.Paths} },
	}
}
