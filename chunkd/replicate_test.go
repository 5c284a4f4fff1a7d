package chunkd

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestReplicateMany(t *testing.T) {
	const chunks, absent, large = 300, 17, 200
	m := newMaster(t)
	empty, source, target := start(t, m), start(t, m), start(t, m)
	contents := func(id chunk.ID) []byte {
		if id == large { // the master only estimates sizes
			return data(3<<20, 1)
		}
		return data(4000+int(id), uint64(id))
	}
	order := &wire.ReplicateMany{Epoch: 7, From: []wire.Replica{replicaOf(empty), replicaOf(source)}}
	u := use(t, source)
	for id := chunk.ID(1); id <= chunks; id++ {
		if order.Copies = append(order.Copies, wire.Copy{Chunk: id, Version: 1}); id != absent {
			u.write(wire.Write{Chunk: id, Create: true}, contents(id))
		}
	}
	var reply wire.ReplicateManyReply
	must(t, m.order(target, order, &reply))
	want := make([]status.Code, chunks)
	if want[absent-1] = status.NoChunk; !slices.Equal(reply.Codes, want) {
		t.Fatalf("results %v", reply.Codes)
	}
	if w := target.shelf.alive()[0].store.Work(time.Now()); w.Writes.Count+w.Syncs.Count > chunks/4 {
		t.Errorf("%d chunks have cost %+v", chunks, w)
	}
	v := use(t, target)
	for id := chunk.ID(1); id <= chunks; id++ {
		if id != absent {
			v.want(id, 1, 0, contents(id))
		}
	}
	_, err := v.read(absent, 1, 0, 1)
	wantCode(t, err, status.NoChunk)
	eventually(t, "the last copy is reported", func() bool { _, ok := m.reported(target, chunks); return ok })
}

func TestFailuresOfSources(t *testing.T) {
	f := &fetcher{s: start(t, newMaster(t))}
	broken, silent := wire.Replica{Server: 1}, wire.Replica{Server: 2, Addr: f.s.Addr().String()}
	wantCode(t, f.failed(1, broken, status.DiskFailed), status.NoChunk) // else the target gives up its own disk
	wantCode(t, f.failed(1, silent, status.Timeout), status.Timeout)
	must(t, f.silence(broken.Server))
	m := &wire.Replicate{Loc: wire.ChunkLoc{Chunk: 2, Replicas: []wire.Replica{silent}}}
	wantCode(t, f.fetch(bg, m, nil), status.Timeout)
}
