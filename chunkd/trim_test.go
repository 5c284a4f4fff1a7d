package chunkd

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

func lengthOf(s *Server, id chunk.ID) uint32 {
	_, info, _ := s.shelf.find(id)
	return info.Length
}

func TestTrimMany(t *testing.T) {
	m := newMaster(t)
	s, bytes := start(t, m), data(1<<20, 1)
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Create: true}, bytes)
	u.write(wire.Write{Chunk: 2, Create: true, Version: 2}, bytes) // written since the order was given
	u.write(wire.Write{Chunk: 3, Create: true, Sync: true}, bytes[:50])
	store := s.shelf.alive()[0].store
	used := store.Space().Used
	before, _ := store.Stat(3)
	order := &wire.TrimMany{Epoch: 7}
	for id := range chunk.ID(4) {
		order.Copies = append(order.Copies, wire.Cut{Chunk: id + 1, Version: 1, Off: 100})
	}
	must(t, m.order(s, order, &wire.ReplicateManyReply{}))
	if freed := used - store.Space().Used; lengthOf(s, 1) != 100 || freed < 1<<20-8192 {
		t.Errorf("the copy has %d bytes, and %d are freed", lengthOf(s, 1), freed)
	}
	if after, _ := store.Stat(3); after.Writes != before.Writes {
		t.Errorf("a copy that is short enough has changed from %+v to %+v", before, after)
	}
	u.want(1, 1, 0, bytes[:100])
	u.want(2, 2, 0, bytes)
}

func TestCopiesEndAtValid(t *testing.T) {
	m := newMaster(t)
	source, target, bytes := start(t, m), start(t, m), data(1<<20, 1)
	u, from := use(t, source), []wire.Replica{replicaOf(source)}
	for id := range chunk.ID(3) {
		u.write(wire.Write{Chunk: id + 1, Create: true}, bytes)
	}
	loc := wire.ChunkLoc{Chunk: 1, Version: 1, Min: 1, Valid: 5000, Replicas: from}
	must(t, m.order(target, &wire.Replicate{Epoch: 7, Version: 1, Loc: loc}, nil))
	many := &wire.ReplicateMany{
		Epoch: 7, From: from, Copies: []wire.Copy{{Chunk: 2, Version: 1}, {Chunk: 3, Version: 1}},
		Valid: []uint32{100, chunk.Size},
	}
	must(t, m.order(target, many, &wire.ReplicateManyReply{}))
	for id, want := range map[chunk.ID]uint32{1: 5000, 2: 100, 3: 1 << 20} {
		if use(t, target).want(id, 1, 0, bytes[:want]); lengthOf(target, id) != want {
			t.Errorf("the copy of chunk %v has %d bytes, want %d", id, lengthOf(target, id), want)
		}
	}
}
