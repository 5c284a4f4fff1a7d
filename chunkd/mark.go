package chunkd

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// markEvery is the least time between two writes of the mark within one term of a leader.
const markEvery = 10 * time.Second

// marker keeps the latest chunk.Mark that a leader has given. It writes that to one disk after the other, so that a
// disk of a large server has two more seeks every few minutes; a start takes the latest of all.
type marker struct {
	mu      sync.Mutex
	latest  chunk.Mark
	stored  chunk.Mark
	tried   time.Time
	next    int // disk
	writing map[*disk]bool
}

func (k *marker) get() chunk.Mark {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.latest
}

// heard takes in a mark, and returns the disk to which it is to be written now, or nil. The caller calls store.
func (k *marker) heard(m chunk.Mark, disks []*disk) *disk {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.latest = k.latest.Later(m)
	if len(disks) == 0 || k.latest == k.stored || k.latest.Term == k.stored.Term && time.Since(k.tried) < markEvery {
		return nil
	}
	k.next++
	d := disks[k.next%len(disks)]
	if k.writing[d] { // it hangs
		return nil
	}
	if k.writing == nil {
		k.writing = map[*disk]bool{}
	}
	k.writing[d], k.tried = true, time.Now()
	return d
}

func (k *marker) store(d *disk) {
	m := k.get()
	err := d.check(segment.SetMark(d.store, m))
	k.mu.Lock()
	defer k.mu.Unlock()
	if delete(k.writing, d); err == nil {
		k.stored = k.stored.Later(m)
	}
}

// storeLast writes the mark to the disks of a server that stops.
func (k *marker) storeLast(disks []*disk) {
	m := k.get()
	_, _ = onMost(disks, epochWait, func(d *disk) error { return segment.SetMark(d.store, m) }) // an older one will do
}

// beat sends a heartbeat, and keeps the mark of its answer.
func (a *agent) beat(ctx context.Context, c *link.Conn, m *wire.Beat) error {
	if !c.Has(wire.Marks) {
		return a.call(ctx, c, m)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var reply wire.BeatReply
	if err := c.Call(ctx, m, nil, &reply); err != nil {
		return err
	}
	if d := a.s.mark.heard(reply.Mark, a.s.shelf.keepers()); d != nil {
		go a.s.mark.store(d)
	}
	return nil
}
