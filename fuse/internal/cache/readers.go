package cache

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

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

// threads are those that have last used an inode. Guarded by Inode.mu.
type threads struct {
	readers []uint32 // have opened or read it through the page cache; the latest is last
	writer  uint32   // has opened or changed it
}

func (t *threads) reads(thread uint32) {
	switch i := slices.Index(t.readers, thread); {
	case thread == 0: // of another namespace of processes
		return
	case i >= 0:
		t.readers = slices.Delete(t.readers, i, i+1)
	case len(t.readers) == readersKept:
		t.readers = slices.Delete(t.readers, 0, 1)
	}
	t.readers = append(t.readers, thread)
}

// ForRead notes that the asker is about to read.
func (q *Question) ForRead() {
	q.forRead = true
	if o := q.o; o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.handles.readers > 0 {
			o.threads.reads(q.Asker.Pid)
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
	readers := slices.DeleteFunc(slices.Clone(o.threads.readers), func(t uint32) bool { return t == asker })
	o.mu.Unlock()
	since := map[uint32]time.Duration{}
	var ended []uint32
	wentOn := func(thread uint32) bool {
		if caller.Waits(ctx); !proc.Runnable(thread) {
			if errors.Is(unix.Kill(int(thread), 0), unix.ESRCH) {
				ended = append(ended, thread)
			}
			return true
		}
		now, known := proc.RunTime(thread)
		if since[thread] == 0 {
			since[thread] = now
		}
		return !known || now-since[thread] >= graceTime
	}
	poll(ctx, nil, forever, func() bool {
		readers = slices.DeleteFunc(readers, wentOn)
		return len(readers) == 0
	})
	o.mu.Lock()
	defer o.mu.Unlock()
	o.threads.readers = slices.DeleteFunc(o.threads.readers, func(t uint32) bool { return slices.Contains(ended, t) })
	if o.pages.pending == 0 { // else a drop can take the page at any time
		o.size.Drained(dropped)
	}
}
