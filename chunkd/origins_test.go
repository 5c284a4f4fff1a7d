package chunkd

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// TestOriginsGoWithTheirReplicas: an origin is written with a clone, copied, moved and deleted with it, and is no chunk
// to the master.
func TestOriginsGoWithTheirReplicas(t *testing.T) {
	m := newMaster(t)
	a, b := start(t, m, t.TempDir()), start(t, m, t.TempDir(), t.TempDir())
	order := func(s *Server, msg, reply wire.Message) {
		t.Helper()
		if err := m.order(s, msg, reply); err != nil {
			t.Fatal(err)
		}
	}
	want := func(s *Server, origin string, chunks uint64) {
		t.Helper()
		var r wire.OriginsReply
		order(s, &wire.AskOrigins{Epoch: m.epoch, Chunks: []chunk.ID{1, 2, 3}}, &r)
		if origin == "" && len(r.Copies) > 0 || origin != "" && (len(r.Copies) != 1 || r.Copies[0].Origin != origin) {
			t.Fatalf("%+v, want %q", r.Copies, origin)
		}
		for _, d := range s.diskStates() {
			chunks -= d.Chunks
		}
		if chunks != 0 {
			t.Fatalf("the disks count %+v", s.diskStates())
		}
	}
	u, old, fresh := use(t, a), data(8192, 1), data(8192, 2)
	u.write(wire.Write{Chunk: 1, Version: 1, Create: true}, old)
	order(a, &wire.Clone{Epoch: m.epoch, From: 1, Version: 1, To: 2, ToVersion: 1, Origin: "a longer one"}, nil)
	u.write(wire.Write{Chunk: 3, Version: 1, Create: true}, fresh)
	order(a, &wire.Clone{Epoch: m.epoch, From: 3, Version: 1, To: 2, ToVersion: 1, Origin: "origin", Replace: true}, nil)
	u.want(2, 1, 0, fresh)
	want(a, "origin", 3)

	from := []wire.Replica{replicaOf(a)}
	var copied wire.ReplicateManyReply
	order(b, &wire.ReplicateMany{Epoch: m.epoch, From: from, Copies: []wire.Copy{{Chunk: 1, Version: 1}, {Chunk: 2, Version: 1}}}, &copied)
	want(b, "origin", 2)
	other := b.shelf.all()[0].id
	if other == copied.Disks[1] {
		other = b.shelf.all()[1].id
	}
	two := []wire.Copy{{Chunk: 2, Version: 1}}
	var moved wire.ReplicateManyReply
	if order(b, &wire.MoveCopies{Epoch: m.epoch, Copies: two, Disks: []uint64{other}}, &moved); moved.Disks[0] != other {
		t.Fatalf("%+v", moved)
	}
	want(b, "origin", 2)
	order(b, &wire.Delete{Epoch: m.epoch, Copies: two}, nil)
	want(b, "", 1)
	if n := b.shelf.all()[0].store.Space().Chunks + b.shelf.all()[1].store.Space().Chunks; n != 1 {
		t.Errorf("%d chunks are stored", n)
	}
	order(b, &wire.Replicate{Epoch: m.epoch, Version: 1, Loc: wire.ChunkLoc{
		Chunk: 2, Version: 1, Min: 1, Valid: chunk.Size, Replicas: from,
	}}, nil)
	want(b, "origin", 2)
}
