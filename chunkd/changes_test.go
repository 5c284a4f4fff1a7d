package chunkd

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func changesOf(now, old *wire.ChunkLoc) *wire.ReadChanges {
	m := &wire.ReadChanges{New: wire.NewSigner(testKey).SignLoc(now)}
	if m.Len, m.Cost = chunk.Size, wire.MaxChanges; old != nil {
		m.Old, m.Common = wire.NewSigner(testKey).SignLoc(old), chunk.Size
	}
	return m
}

func TestChangesBetweenTwoServers(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	a, b := startInformed(t, m), startInformed(t, m)
	was := data(64<<10, 1)
	is := bytes.Clone(was)
	is[chunk.Block]++
	is[60<<10]++
	for _, p := range [][]byte{was[chunk.Block:], is[chunk.Block:]} { // blocks that end in their own checksum have the same one
		binary.LittleEndian.PutUint32(p[chunk.Block-4:], chunk.Sum(p[:chunk.Block-4]))
	}
	use(t, a).write(wire.Write{Chunk: 1, Create: true}, is)
	use(t, b).write(wire.Write{Chunk: 2, Create: true}, was)
	loc := func(id chunk.ID, on *Server, valid uint32) *wire.ChunkLoc {
		return &wire.ChunkLoc{
			Chunk: id, Min: 1, Version: 1, Valid: valid, Replicas: []wire.Replica{replicaOf(on)}, Token: lease(key, id).sign(),
		}
	}
	u, now, old, reply := visit(t, a, key, link.EncryptNone), loc(1, a, 50_000), loc(2, b, chunk.Size), &wire.Changes{}
	_, err := u.c.CallData(bg, changesOf(now, old), make([]byte, chunk.Block), reply)
	if e := reply.Extents; err != nil || len(e) != 2 || e[0].Off != chunk.Block || e[0].Len != chunk.Block ||
		e[0].Sum != chunk.Sum(was[chunk.Block:2*chunk.Block]) || e[1].String() != "hole 0 at 50000 length 15536" {
		t.Fatalf("%+v, %v", reply, err)
	}

	forged := changesOf(now, old)
	forged.Old = bytes.Replace(forged.Old, []byte(replicaOf(b).Addr), []byte(replicaOf(a).Addr), 1)
	u.expect("another address", forged, status.BadToken)
	forged.Old = now.Token
	u.expect("a token for a location", forged, status.BadMessage)
	forged.Old, forged.Off = nil, 1
	u.expect("beyond the chunk", forged, status.BadMessage)
	old.Token = lease(auth.NewKey(), 2).sign()
	u.expect("another credential's old chunk", changesOf(now, old), status.BadToken)
	now.Stripe = &wire.Stripe{K: 1, Parts: []wire.Part{{Chunk: 2, Replicas: old.Replicas, Token: old.Token}}}
	u.expect("another credential's part", changesOf(now, nil), status.BadToken)
}
