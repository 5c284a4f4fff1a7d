package chunkd

import (
	"bytes"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// sparse reads with wire.Read.Sparse, and checks the length and the checksums of what comes.
func (u *user) sparse(id chunk.ID, off, n uint32) ([]wire.Range, []byte) {
	u.t.Helper()
	var reply wire.ReadReply
	buf, token := make([]byte, n), sign(wire.Token{Chunk: id, Version: 1})
	m := wire.Read{Chunk: id, Min: 1, Version: 1, Off: off, Len: n, Token: token, Sparse: true}
	got, err := u.c.CallData(bg, &m, buf, &reply)
	var from, to uint32
	if runs := reply.Filled; len(runs) > 0 {
		from, to = runs[0].Off, runs[len(runs)-1].Off+runs[len(runs)-1].Len
	}
	if err != nil || got != int(to-from) || chunk.Verify(reply.Sums, from, buf[:got]) >= 0 {
		u.t.Fatalf("%d bytes at %d: %d bytes and %d checksums for %v: %v",
			n, off, got, len(reply.Sums), reply.Filled, err)
	}
	return reply.Filled, buf[:got]
}

func TestSparseRead(t *testing.T) {
	for _, kind := range []string{"hdd", "ssd"} { // a hard disk gathers the long write in memory
		cfg := testConfig(t, newMaster(t))
		cfg.DiskKind = kind
		s := startWith(t, cfg)
		ready(t, s)
		u, model := use(t, s), make([]byte, 3<<20)
		write := func(off uint32, p []byte) {
			u.write(wire.Write{Chunk: 1, Create: true, Off: off}, p)
			copy(model[off:], p)
		}
		write(100, data(5000, 1))
		write(5100, data(900, 2))
		write(20000, make([]byte, 9000)) // zeros that are written are data
		u.write(wire.Write{Chunk: 1, What: wire.WriteZero, Off: 1000, Len: 10}, nil)
		clear(model[1000:1010])
		write(1<<20, data(1<<20, 3))
		for _, c := range []struct {
			off, n uint32
			want   []wire.Range
		}{
			{2<<20 - 5, 4096, []wire.Range{{Off: 2<<20 - 5, Len: 5}}},
			{0, 40000, []wire.Range{{Off: 100, Len: 900}, {Off: 1010, Len: 4990}, {Off: 20000, Len: 9000}}},
			{5999, 14002, []wire.Range{{Off: 5999, Len: 1}, {Off: 20000, Len: 1}}},
			{6000, 14000, nil},
			{1000, 10, nil},
			{chunk.Size - 1, 1, nil},
		} {
			filled, got := u.sparse(1, c.off, c.n)
			if !slices.Equal(filled, c.want) || len(got) > 0 && !bytes.HasPrefix(model[filled[0].Off:], got) {
				t.Errorf("%s: %d bytes at %d have the runs %v, want %v; or other bytes",
					kind, c.n, c.off, filled, c.want)
			}
		}
		u.want(1, 1, 0, model) // a plain read is not affected by those before it
		token := sign(wire.Token{Chunk: 2, Version: 1})
		u.expect("a chunk that is not there", &wire.Read{Chunk: 2, Version: 1, Len: 1, Token: token, Sparse: true},
			status.NoChunk)
		eventually(t, "all memory is free", func() bool { return s.memory.Held() == 0 })
	}
}

// A run that is being written is a hole, or has its bytes.
func TestSparseReadBesideWrites(t *testing.T) {
	const writes, size = 300, 16
	s := start(t, newMaster(t))
	writer, reader, ones := use(t, s), use(t, s), bytes.Repeat([]byte{1}, size)
	writer.write(wire.Write{Chunk: 1, Create: true, Off: writes * size}, ones)
	failed := make(chan error, writes)
	for i := range uint32(writes) {
		m := wire.Write{Chunk: 1, Off: i * size}
		writer.fill(&m, ones)
		writer.c.Start(&m, ones, func(r *link.Reply) { failed <- r.Err; r.Free() })
		filled, got := reader.sparse(1, 0, (writes+1)*size)
		for _, g := range filled {
			if bytes.IndexByte(got[g.Off-filled[0].Off:][:g.Len], 0) >= 0 {
				t.Fatalf("zeros in the run %v", g)
			}
		}
		must(t, <-failed)
	}
}

// Copies, moves and clones have the holes of the original to the byte, and its stored zeros.
func TestHolesAndZerosAreKept(t *testing.T) {
	m := newMaster(t)
	source, other, third := start(t, m, t.TempDir(), t.TempDir()), start(t, m), start(t, m)
	u, disks := use(t, source), diskIDs(source)
	want := []wire.Range{{Off: 1, Len: 2}, {Off: 4, Len: 9000}, {Off: 9005, Len: 1}, {Off: 1<<20 - 3, Len: 1 << 20}}
	for _, id := range []chunk.ID{1, 9} {
		for _, g := range want {
			u.write(wire.Write{Chunk: id, Create: true, Off: g.Off, Disks: disks[:1]}, make([]byte, g.Len))
		}
	}
	check := func(what string, s *Server, id chunk.ID) {
		t.Helper()
		if got, _ := use(t, s).sparse(id, 0, wire.MaxData); !slices.Equal(got, want) {
			t.Errorf("%s has the runs %v, want %v", what, got, want)
		}
	}
	must(t, m.order(other, &wire.Replicate{Epoch: 7, Version: 1, Loc: loc(1, 1, source)}, nil))
	check("a copy", other, 1)
	var reply wire.ReplicateManyReply
	one := []wire.Copy{{Chunk: 1, Version: 1}}
	must(t, m.order(third, &wire.ReplicateMany{Epoch: 7, From: loc(1, 1, source).Replicas, Copies: one}, &reply))
	check("a copy of a batch", third, 1)
	must(t, m.order(source, &wire.MoveCopies{Epoch: 7, Disks: disks[1:], Copies: one}, &reply))
	if check("a copy that has moved", source, 1); diskWith(t, source, 1) != disks[1] {
		t.Errorf("it has not moved: %+v", reply)
	}
	must(t, m.order(source, &wire.Clone{Epoch: 7, From: 1, Version: 1, To: 2, ToVersion: 1}, nil))
	check("a clone", source, 2)

	u.write(wire.Write{Chunk: 9, Off: 3}, []byte{0})
	original, copied, filled := digestOf(t, m, source, 1), digestOf(t, m, other, 1), digestOf(t, m, source, 9)
	if copied.Runs != original.Runs || filled.Runs == original.Runs || !slices.Equal(filled.Blocks, original.Blocks) {
		t.Errorf("digests: %+v, its copy %+v, with a zero in a hole %+v", original, copied, filled)
	}
}
