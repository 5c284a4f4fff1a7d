package cache

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/proc"
)

// A reader takes its pages first and the size afterwards, and locks neither. If it loses the processor in between, while
// the last page is dropped and the size grows, it copies the zeros past the old end. It does not sleep in between. So
// before the size grows, the mount waits until each reader has slept or run, as RCU waits for a grace period.

const (
	// readersKept is how many threads are remembered for an inode.
	readersKept = 256
	// graceTime is processor time in which a reader surely gets from its pages to the size.
	graceTime = 50 * time.Microsecond
)

// readers are the threads that have opened or read an inode through the page cache; the latest is last. Guarded by
// Inode.mu.
type readers []uint32

func (r *readers) add(thread uint32) {
	switch i := slices.Index(*r, thread); {
	case thread == 0: // of another namespace of processes
		return
	case i >= 0:
		*r = slices.Delete(*r, i, i+1)
	case len(*r) == readersKept:
		*r = slices.Delete(*r, 0, 1)
	}
	*r = append(*r, thread)
}

// Through notes that the asker is about to read or to seek through a handle. A read around the page cache asks nothing.
func (q *Question) Through(direct bool) {
	if q.seeks = direct; direct {
		return
	}
	q.forRead = true
	if o := q.o; o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.handles.readers > 0 {
			o.readers.add(q.Asker.Pid)
		}
	}
}

// drain is isize.Drain for a request of the thread asker.
func (o *Inode) drain(ctx context.Context, asker uint32) {
	o.mu.Lock()
	dropped := o.size.Undrained()
	if dropped == 0 {
		o.mu.Unlock()
		return
	}
	readers := slices.DeleteFunc(slices.Clone(o.readers), func(t uint32) bool { return t == asker })
	o.mu.Unlock()
	since := map[uint32]time.Duration{}
	var ended []uint32
	wentOn := func(thread uint32) bool {
		caller.Waits(ctx)
		if state := o.host.State(thread); state != proc.Runnable {
			if state == proc.Absent {
				ended = append(ended, thread)
			}
			return true
		}
		now, known := o.host.RunTime(thread)
		if since[thread] == 0 {
			since[thread] = now
		}
		return !known || now-since[thread] >= graceTime
	}
	o.poll(ctx, nil, forever, func() bool {
		readers = slices.DeleteFunc(readers, wentOn)
		return len(readers) == 0
	})
	o.mu.Lock()
	defer o.mu.Unlock()
	o.readers = slices.DeleteFunc(o.readers, func(t uint32) bool { return slices.Contains(ended, t) })
	if o.pages.pending == 0 { // else a drop can take the page at any time
		o.size.Drained(dropped)
	}
}
