package perf

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/varvefs/varve/engine"
	"golang.org/x/sys/unix"
)

const (
	streamBlock = 1 << 20
	syncEach    = 64 << 20 // so that little of a stream is left in the mount when the profile ends
	surelyFits  = 4 << 20  // after an fsync, the mount's buffer has room for so much
)

// writeNew writes new files of w.Size, one after the other. The kernel holds the inode's lock during each call, so a call
// that has not waited for room in the mount is serial time.
func (w *stageWork) writeNew(ctx context.Context, flags int) (Row, error) {
	var f *os.File
	var off int64
	var calls []time.Duration
	name, buf := w.path+".new", noise(engine.Alloc(streamBlock))
	defer engine.Free(buf)
	discard := func() error { // the trash is not to keep the bytes
		defer func() { f, off = nil, 0 }()
		return errors.Join(f.Close(), os.Truncate(name, 0), os.Remove(name))
	}
	row, err := timed(ctx, "", 1, w.Duration, func(int) (err error) {
		if f == nil {
			if f, err = os.OpenFile(name, flags|os.O_CREATE|os.O_EXCL, 0o600); err != nil {
				return err
			}
		}
		begin := time.Now()
		err = writeAt(f, buf, off)
		if off%syncEach < surelyFits {
			calls = append(calls, time.Since(begin))
		}
		if off += streamBlock; off%syncEach == 0 || off == w.Size {
			err = errors.Join(err, f.Sync())
		}
		if off == w.Size {
			err = errors.Join(err, discard())
		}
		return err
	})
	if f != nil {
		err = errors.Join(err, discard())
	}
	held := time.Duration(percentile(calls, 0.5) * 1e3 * row.work)
	row.scale(streamBlock/1e6, "MB/s")
	row.Stages = []Stage{row.stage("kernel: the inode's lock", perFile, len(calls), held)}
	return row, err
}

// readCached is a stream through the page cache. The reader's thread allocates the pages, copies them and frees them.
func (w *stageWork) readCached(ctx context.Context) (Row, error) {
	var used time.Duration
	calls := 0
	row, err := w.laps(ctx, os.O_RDONLY, func(f *os.File, b []byte, off int64) (err error) {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		begin := threadTime()
		if off == 0 {
			err = dropPages(f)
		}
		err = errors.Join(err, readAt(f, b, off))
		used, calls = used+threadTime()-begin, calls+1
		return err
	})
	row.Stages = []Stage{row.stage("kernel: a reader's page cache work", perThread, calls, used)}
	return row, err
}

// readMissing returns a random read of 4 KiB that misses the page cache: it reads each block once, and then drops all.
func (w *stageWork) readMissing() fileOp {
	blocks := rand.Perm(int(w.Size / 4096))
	var mu sync.Mutex // no caller may go on while the pages are dropped
	next := 0
	return func(f *os.File, b []byte, _ int64) (err error) {
		mu.Lock()
		i := next % len(blocks)
		if next++; i == 0 {
			err = dropPages(f)
		}
		mu.Unlock()
		return errors.Join(err, readAt(f, b, int64(blocks[i])*4096))
	}
}

func dropPages(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }

// threadTime is the processor time that this thread has used.
func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every Linux has this clock
	return time.Duration(t.Nano())
}
