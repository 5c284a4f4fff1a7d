package chunkd

import (
	"context"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestSlowDisk: a probe times the disk of a chunk and leaves nothing on it. A disk that a mount finds slow gets no new
// chunks, and comes back by the chunkserver's own probes.
func TestSlowDisk(t *testing.T) {
	s := start(t, newMaster(t), t.TempDir(), t.TempDir())
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Version: 1, Create: true}, data(100, 1))
	d, _, err := s.shelf.find(1)
	if err != nil {
		t.Fatal(err)
	}
	call := func(req, reply wire.Message) error { return u.c.Call(context.Background(), req, nil, reply) }
	eventually(t, "a timed write", func() bool {
		var reply wire.ProbeReply
		if err := call(&wire.Probe{Chunks: []chunk.ID{1}}, &reply); err != nil || len(reply.Disks) != 1 || reply.Disks[0].ID != d.id {
			t.Fatalf("%+v, %v", reply, err)
		}
		return reply.Disks[0].Done
	})
	if n := d.state().Chunks; n != 1 {
		t.Errorf("%d chunks after a probe", n)
	}
	wantCode(t, call(&wire.Probe{Echo: 1 << 30}, nil), status.BadMessage)

	first, _ := s.shelf.roomiest()
	if err := call(&wire.SlowDisk{ID: first.id, Took: uint64(time.Hour), Usual: uint64(time.Minute)}, nil); err != nil {
		t.Fatal(err)
	}
	if next, _ := s.shelf.roomiest(); next == first || !first.state().Slow {
		t.Errorf("a slow disk gets new chunks, or is not reported: %+v", first.state())
	}
	first.timing.mu.Lock()
	first.timing.slow = time.Now().Add(-quickFor)
	first.timing.mu.Unlock()
	eventually(t, "the disk's return", func() bool { return !first.state().Slow })
}
