package writeback

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestReadWhileALeaseIsAskedAnew: the master still takes for zeros what was written behind a truncation, so readers
// are not sent to it, until the next lease has come or never will.
func TestReadWhileALeaseIsAskedAnew(t *testing.T) {
	loc := wire.ChunkLoc{Chunk: 7, Version: 2, Min: 1, Valid: 100, Replicas: []wire.Replica{{Server: 1}}}
	for _, granted := range []bool{true, false} {
		f := New(&Config{Memory: &pool{}, Patience: 1 << 62, MaxDirty: 1e9}, 1, 100, 0)
		w := f.Use(1, 0)
		w.Lease(loc)
		f.Write(1, 200, make([]byte, 10), true)
		for c := (&conn{}); len(w.dirty) > 0; {
			s := sendNext(t, w, c) // the trim, then the bytes
			w.Answered(1, s.Extents[0], s.Round, 1, nil)
		}
		f.Accepted()[0].Hardened([]error{nil})
		if !f.exposed {
			t.Fatal("the bytes are still kept here")
		}
		w.askAnew()
		if at, known, _ := f.Where(0); !known || at.Valid != chunk.Size {
			t.Fatalf("known: %v; %d bytes count", known, at.Valid)
		}
		if f.Told(&wire.CommitFile{}, 210, 1, 210); f.Counted() || !f.exposed {
			t.Error("the answer to a Commit that told nothing of the chunk makes its bytes count")
		}
		if granted {
			w.Lease(loc)
		} else {
			w.fail(status.IO)
		}
		if at, known, _ := f.Where(0); known != granted || granted && at.Valid != chunk.Size {
			t.Errorf("granted: %v; known: %v; %d bytes count", granted, known, at.Valid)
		}
	}
}

// TestLeaseWithoutLocation: a new leader repeats the grant of a lease, and does not know its chunkservers. The mount
// has nothing to write any more, but needs the lease to read the chunk as a hole, and to end it.
func TestLeaseWithoutLocation(t *testing.T) {
	f := New(&Config{Memory: &pool{}, Patience: 1 << 62, MaxDirty: 1e9}, 1, 0, 0)
	w := f.Use(1, 0)
	w.Occupy()
	w.Granted(1, &Step{Do: AskLease, at: 1}, nil, nil)
	s := w.Next(1)
	for s.Do == Pause {
		s = w.Next(1)
	}
	if s.Do != AskLease {
		t.Fatalf("the next step is %d", s.Do)
	}
	loc := wire.ChunkLoc{Chunk: 7, Version: 2, Min: 2, Valid: chunk.Size, Fresh: true, Replicas: []wire.Replica{{Server: 1}}}
	w.Granted(1, &s, []wire.ChunkLoc{loc}, nil)
	if _, known, exists := f.Where(0); w.Next(1).Do != Rest || !known || exists {
		t.Errorf("the chunk is known: %v, and no hole: %v", known, exists)
	}
}

// TestLateSyncLeavesAChunkWhole: the master may give up the copies of a chunk whose writer has said that it has all bytes.
func TestLateSyncLeavesAChunkWhole(t *testing.T) {
	f, w := overStripe(chunk.Size)
	f.Write(1, 0, oneBlock[:4096], false)
	f.Push()
	accept(f, w)
	h := f.Accepted()[0]
	w.breaks(1, nil)
	if h.Hardened([]error{nil, nil}); !w.whole() || f.Durable(f.Stamp()) {
		t.Error("the bytes are released")
	}
}

// TestDropAfterSync: the master learns that other chunkservers cannot be given what was synced.
func TestDropAfterSync(t *testing.T) {
	loc := wire.ChunkLoc{Chunk: 7, Version: 1, Min: 1, Valid: chunk.Size, Fresh: true, Replicas: []wire.Replica{{Server: 1}}}
	for _, synced := range []bool{false, true} {
		f := fileForTest()
		w := f.Use(1, 0)
		w.Lease(loc)
		f.Write(1, 0, make([]byte, 10), true)
		if s := sendNext(t, w, &conn{}); synced {
			w.Answered(1, s.Extents[0], s.Round, 1, nil)
			for _, h := range f.Accepted() {
				h.Hardened([]error{nil})
			}
		}
		w.recovery.broken, w.recovery.stage = map[chunk.Server]error{1: status.Closed}, dropping
		if s := w.recover(2); s.Do != Drop || s.Durable != synced {
			t.Errorf("synced %t: %+v", synced, s)
		}
	}
}

// TestFloorOfALease: once a write is durable, a copy of the version before is neither read nor written. Its disk was set
// back, and the next write would make it look current.
func TestFloorOfALease(t *testing.T) {
	loc := wire.ChunkLoc{Chunk: 7, Version: 2, Min: 1, Valid: chunk.Size, Replicas: []wire.Replica{{Server: 1}}}
	f := fileForTest()
	w := f.Use(1, 0)
	w.Lease(loc)
	for i, want := range []chunk.Version{1, 2, 2} {
		if i == 2 {
			w.Lease(loc) // another token
		}
		at, _, _ := f.Where(0)
		f.Write(1, 0, make([]byte, 10), true)
		s := sendNext(t, w, &conn{})
		if at.Min != want || s.Loc.Min != want {
			t.Errorf("step %d: reads accept version %d, writes %d", i, at.Min, s.Loc.Min)
		}
		w.Answered(1, s.Extents[0], s.Round, 1, nil)
		for _, h := range f.Accepted() {
			h.Hardened([]error{nil})
		}
	}
}
