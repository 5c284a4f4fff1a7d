package chunkd

import (
	"testing"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// TestWaitingChunkHoldsUpNoOther: while the writes of one chunk wait, as they do for a busy disk, the connection carries
// those of others. Afterwards they take effect in their order, also the small ones, and before a reservation.
func TestWaitingChunkHoldsUpNoOther(t *testing.T) {
	s := start(t, newMaster(t))
	ready(t, s)
	u := use(t, s)
	if err := s.fence.of(1).hold(1, 1); err != nil {
		t.Fatal(err)
	}
	answers := make(chan int, 4)
	begin := func(n int, m wire.Message, data []byte) {
		u.c.Start(m, data, func(r *link.Reply) {
			if r.Err != nil {
				t.Errorf("request %d: %v", n, r.Err)
			}
			r.Free()
			answers <- n
		})
	}
	want := make([]byte, 1<<20)
	for i, size := range []int{1 << 20, backlogFrom, 100} {
		m, p := wire.Write{Chunk: 1, Create: true}, data(size, uint64(i))
		u.fill(&m, p)
		copy(want, p)
		begin(i, &m, p)
	}
	begin(3, &wire.ReserveSpace{Chunk: 1, Bytes: 1, Token: sign(wire.Token{Write: true, Chunk: 1, Min: 1, Version: 1, Epoch: u.epoch})}, nil)
	u.write(wire.Write{Chunk: 2, Create: true}, data(1<<20, 9))
	u.write(wire.Write{Chunk: 3, Create: true, Sync: true}, data(100, 9))
	if len(answers) > 0 {
		t.Error("a request has overtaken the first")
	}
	s.fence.of(1).release(1)
	for i := range cap(answers) {
		if n := <-answers; n != i {
			t.Errorf("answer %d is to request %d", i, n)
		}
	}
	u.want(1, 1, 0, want)
	eventually(t, "the backlog is empty", func() bool { return s.backlog.held() == 0 && !s.backlog.some.Load() })
}

func TestBacklogIsBounded(t *testing.T) {
	const size, room = 1 << 20, 3
	b := newBacklog(func() int64 { return room * (size + backlogCost) })
	disk, added := make(chan struct{}), make(chan bool, room+1)
	go func() {
		for range cap(added) {
			added <- b.add(1, size, true, func() { <-disk })
		}
	}()
	for range room {
		<-added
	}
	if b.add(2, size, true, func() {}) {
		t.Error("a write to another chunk was queued beyond the limit")
	}
	if len(added) > 0 || b.held() > b.most() {
		t.Errorf("%d bytes wait", b.held())
	}
	close(disk)
	<-added
	eventually(t, "the backlog is empty", func() bool { return b.held() == 0 })
}

// TestUncachedWriteIsQueued: a small write to a chunk whose map is on the disk only goes through the backlog, and those behind
// it keep their order.
func TestUncachedWriteIsQueued(t *testing.T) {
	s := start(t, newMaster(t))
	ready(t, s)
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Create: true, Sync: true}, data(5000, 1))
	d, _, err := s.shelf.find(1)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the map is evicted", func() bool {
		d.store.SetIndexCache(1)
		return !d.store.Cached(1)
	})
	s.backlog.mu.Lock()
	answers, want := make(chan int, 3), data(5000, 1)
	for i := range cap(answers) {
		m, p := wire.Write{Chunk: 1}, data(100-i, uint64(i))
		u.fill(&m, p)
		copy(want, p)
		u.c.Start(&m, p, func(r *link.Reply) {
			if r.Err != nil {
				t.Errorf("write %d: %v", i, r.Err)
			}
			r.Free()
			answers <- i
		})
	}
	queued := false
	most := s.backlog.most
	s.backlog.most = func() int64 { queued = true; return most() }
	s.backlog.mu.Unlock()
	for i := range cap(answers) {
		if n := <-answers; n != i {
			t.Errorf("answer %d is to write %d", i, n)
		}
	}
	if u.want(1, 1, 0, want); !queued {
		t.Error("the read goroutine has waited for the map")
	}
}
