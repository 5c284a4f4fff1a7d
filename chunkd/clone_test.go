package chunkd

import (
	"reflect"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestCloneOrder: a clone is a copy like others, with all that a copy has but the note of the chunk that it is of.
func TestCloneOrder(t *testing.T) {
	m := newMaster(t)
	s, other := start(t, m), start(t, m)
	u := use(t, s)
	m.mu.Lock()
	knows := m.knows[s.ID()]
	m.mu.Unlock()
	if !knows.Has(wire.Snapshots) {
		t.Errorf("the master hears of the features %b", knows)
	}
	model := data(300000, 1)
	must(t, u.noted(wire.Write{Chunk: 5, Create: true, Sync: true}, model, wire.Note{Size: 300000}))
	// A note that an earlier copy has left counts for nothing.
	must(t, u.noted(wire.Write{Chunk: 6, Create: true, Sync: true}, data(10, 1), wire.Note{Size: 10}))
	d, _, err := s.shelf.find(6)
	must(t, err)
	must(t, d.store.Expire(6, 1))

	order := &wire.Clone{Epoch: 7, From: 5, Version: 1, To: 6, ToVersion: 1}
	must(t, m.order(s, order, nil))
	eventually(t, "the clone is reported", func() bool {
		k, ok := m.reported(s, 6)
		return ok && k == wire.Copy{Chunk: 6, Version: 1, Length: 300000, Disk: diskIDs(s)[0]}
	})
	u.want(6, 1, 0, model)
	u.lies(6, model, 1)
	if n := noteFrom(t, m, s, 6); n != (wire.NoteReply{Version: 1}) {
		t.Errorf("the clone has the note %+v", n)
	}
	var a, b wire.DigestReply
	must(t, m.order(s, &wire.Digest{Epoch: 7, Chunk: 5}, &a))
	must(t, m.order(s, &wire.Digest{Epoch: 7, Chunk: 6}, &b))
	if a.Writes != 1 || b.Writes != 0 || a.Length != b.Length || !reflect.DeepEqual(a.Blocks, b.Blocks) {
		t.Errorf("digests %+v and %+v", a, b)
	}

	// It is written to, and the order comes once more.
	copy(model[5000:], data(4096, 2))
	must(t, m.order(s, &wire.SetVersion{Epoch: 7, Chunk: 6, Min: 1, Max: 1, Version: 2}, nil))
	must(t, m.order(s, &wire.SetVersion{Epoch: 7, Chunk: 5, Min: 1, Max: 1, Version: 2}, nil))
	must(t, u.noted(wire.Write{Chunk: 6, Version: 2, Sync: true, Off: 5000}, data(4096, 2), wire.Note{Size: 7}))
	order.ToVersion = 2
	must(t, m.order(s, order, nil))
	u.want(6, 2, 0, model)
	u.want(5, 2, 0, data(300000, 1))
	if n := noteFrom(t, m, s, 6); n.Noted != 2 || n.Note.Size != 7 {
		t.Errorf("after the order was repeated, the note is %+v", n)
	}

	must(t, m.order(other, &wire.Replicate{Epoch: 7, Loc: wire.ChunkLoc{Chunk: 6, Min: 2, Version: 2, Replicas: []wire.Replica{replicaOf(s)}}, Version: 2}, nil))
	use(t, other).want(6, 2, 0, model)
	must(t, m.order(s, &wire.Delete{Epoch: 7, Copies: []wire.Copy{{Chunk: 5, Version: 2}}}, nil))
	u.want(6, 2, 0, model)
}

func TestCloneOrderRefused(t *testing.T) {
	m := newMaster(t)
	s := start(t, m)
	u := use(t, s)
	u.write(wire.Write{Chunk: 5, Create: true}, data(5000, 1))
	u.write(wire.Write{Chunk: 6, Create: true}, data(5000, 2))
	for _, c := range []struct {
		order wire.Clone
		want  status.Code
	}{
		{wire.Clone{Epoch: 7, From: 8, Version: 1, To: 9, ToVersion: 1}, status.NoChunk},
		{wire.Clone{Epoch: 7, From: 5, Version: 2, To: 9, ToVersion: 1}, status.StaleVersion},
		{wire.Clone{Epoch: 7, From: 5, Version: 1, To: 6, ToVersion: 3}, status.StaleVersion},
		{wire.Clone{Epoch: 6, From: 5, Version: 1, To: 9, ToVersion: 1}, status.OldEpoch},
	} {
		wantCode(t, m.order(s, &c.order, nil), c.want)
	}
	u.want(6, 1, 0, data(5000, 2))
}
