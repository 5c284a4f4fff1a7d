package chunkd

import (
	"cmp"
	"context"
	"sync/atomic"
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

// TestHungDiskHoldsItsOwn: what waits for a disk holds up neither other chunks of its shard nor a new epoch.
func TestHungDiskHoldsItsOwn(t *testing.T) {
	f, other := newFence(0, nil), chunk.ID(2)
	for f.of(other) != f.of(1) {
		other++
	}
	if err := cmp.Or(f.of(1).hold(1, 1), f.of(1).hold(other, 1)); err != nil {
		t.Fatal(err)
	}
	var released atomic.Bool
	ordered := make(chan bool)
	go func() { ordered <- f.begin(1) == nil && released.Load() }()
	f.of(1).release(other)
	if err := f.begin(other); err != nil {
		t.Error(err)
	}
	released.Store(true)
	if f.of(1).release(1); !<-ordered {
		t.Error("an order has overtaken a write to its chunk")
	}

	hung := new(disk)
	done, err := onMost([]*disk{hung, {}}, time.Millisecond, func(d *disk) error {
		if d == hung {
			<-t.Context().Done()
		}
		return nil
	})
	if done != 1 || err != nil {
		t.Errorf("%d disks have the epoch: %v", done, err)
	}
}
