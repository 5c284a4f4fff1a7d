package client

import (
	"context"
	"slices"
	"sync"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// Range is a part of a file for [File.ReadRanges].
type Range struct {
	Off int64
	Buf []byte // receives the bytes from Off on
	N   int    // set to how many were read: fewer than len(Buf) at the end of the file
}

// What one ReadRanges has under way.
const (
	rangePiece   = 1 << 20 // a longer range takes several reads
	batchReads   = 64
	batchBytes   = 4 << 20
	batchesAhead = 4 // so that the disks have work while one batch waits for its last answer
)

// ReadRanges is a ReadAt for each range, many at a time and without read-ahead. The buffers must not overlap.
// After an error every N is 0.
func (f *File) ReadRanges(ctx context.Context, ranges []Range) error {
	r := &rangeReader{f: f, left: ranges, workers: 1}
	r.ctx, r.cancel = context.WithCancel(ctx)
	defer r.cancel()
	r.stream.Close()
	for i := range ranges {
		if ranges[i].N = 0; ranges[i].Off < 0 {
			r.fail(status.Invalid)
		}
	}
	r.work()
	r.others.Wait()
	if r.err != nil {
		for i := range ranges {
			ranges[i].N = 0
		}
	}
	return r.err
}

// rangeReader is one ReadRanges. Each of its workers reads one batch after the other. A batch has a single use of R,
// and gives it back before its worker asks for the next: whoever waits for R while he holds a use waits for ever,
// since revocations and truncations refuse new uses until the old ones have ended.
type rangeReader struct {
	f      *File
	ctx    context.Context // ends with the first error
	cancel context.CancelFunc
	stream reader.Stream  // closed, so that nothing is read ahead
	others sync.WaitGroup // the workers beside the caller

	failing sync.Once
	err     error

	// Guarded by the node's mu.
	left    []Range // that are not planned yet, but for N bytes of the first
	workers int
}

// fail ends the call with the first error that is not nil.
func (r *rangeReader) fail(err error) {
	if err != nil {
		r.failing.Do(func() { r.err = err })
		r.cancel()
	}
}

func (r *rangeReader) work() {
	n := r.f.n
	var batch []reader.Read
	for more := true; more; {
		if err := r.enter(); err != nil {
			r.fail(err)
			return
		}
		batch = r.plan(batch[:0])
		if len(r.left) > 0 && r.workers < batchesAhead {
			r.workers++
			r.others.Go(r.work)
		}
		n.mu.Unlock()
		r.read(batch)
		n.mu.Lock()
		n.leave(inode.R)
		more = len(r.left) > 0
		n.mu.Unlock()
	}
}

// enter returns with a use of R and the node's mu, or with an error.
func (r *rangeReader) enter() error {
	if r.ctx.Err() != nil {
		return caller.Error(r.ctx)
	}
	if err := r.f.c.policy.enabled(auth.Read); err != nil {
		return err
	}
	return r.f.enter(r.ctx, inode.R)
}

// plan appends the next reads to an empty batch. The node's mu is held.
func (r *rangeReader) plan(batch []reader.Read) []reader.Read {
	n := r.f.n
	r.f.wasRead()
	batch = slices.Grow(batch, min(len(r.left), batchReads))
	for steps, bytes := 0, 0; len(r.left) > 0 && steps < batchReads && bytes < batchBytes; steps++ {
		g := &r.left[0]
		end := int(min(int64(len(g.Buf)), max(int64(n.attr.Size)-g.Off, 0)))
		if m := min(end-g.N, rangePiece); m > 0 {
			n.file() // forgetCached looks for it
			batch = append(batch, n.c.reader.Plan(readFile{n}, &r.stream, g.Buf[g.N:][:m], g.Off+int64(g.N)))
			g.N, bytes = g.N+m, bytes+m
		}
		if g.N >= end {
			r.left = r.left[1:]
		}
	}
	return batch
}

// read carries out all reads of a batch, also after an error. One that a single request brings has no goroutine,
// unless that fails or is late.
func (r *rangeReader) read(batch []reader.Read) {
	var reads sync.WaitGroup
	reads.Add(len(batch))
	do := func(rd *reader.Read) {
		defer reads.Done()
		r.fail(rd.Do(r.ctx))
	}
	var conns []Flusher
	for i := range batch {
		rd := &batch[i]
		q := rd.Remote()
		if q == nil {
			go do(rd)
			continue
		}
		conn := q.Start(func(there bool) {
			if there {
				reads.Done()
			} else {
				go do(rd)
			}
		})
		if conn != nil && !slices.Contains(conns, conn) {
			conns = append(conns, conn)
		}
	}
	for _, conn := range conns {
		conn.Flush()
	}
	Waits(r.ctx)
	reads.Wait()
}
