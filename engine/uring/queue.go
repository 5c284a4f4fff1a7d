//go:build giouring

package uring

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/host"
)

// retries bounds how often an op that the kernel has interrupted or put off is tried again.
const retries = 100

// queue is a ring with the ops that are in it or wait for it. One goroutine at a time uses it.
type queue struct {
	ring    *ring
	slots   []slot
	free    []uint32 // indices of slots
	again   []uint32 // slots to submit once more
	backlog engine.List
	ended   atomic.Int64 // ops so far; anybody may read it
}

// newQueue makes a queue, still without its ring, for n ops in flight.
func newQueue(n int) *queue {
	q := &queue{slots: make([]slot, n)}
	for i := range n {
		q.free = append(q.free, uint32(n-1-i))
	}
	return q
}

func (q *queue) flying() int { return len(q.slots) - len(q.free) }
func (q *queue) idle() bool  { return q.flying() == 0 && q.backlog.Empty() }

// slot holds an op, and so its buffer, while the kernel works on it.
type slot struct {
	op    *engine.Op
	file  *File
	tries int
	done  int // bytes
}

// issue prepares as many ops as there is room for. It reports whether the submission queue
// was too small for all that could be in flight, so that it must be called again soon.
func (q *queue) issue() (more bool) {
	for len(q.again) > 0 {
		i := q.again[len(q.again)-1]
		if !q.prepare(i) {
			return true
		}
		q.again = q.again[:len(q.again)-1]
	}
	for len(q.free) > 0 && !q.backlog.Empty() {
		op := q.backlog.Pop()
		f := op.Target().(*File)
		if err := op.Check(f.Size()); err != nil {
			q.finish(f, op, err)
			continue
		}
		i := q.free[len(q.free)-1]
		q.free = q.free[:len(q.free)-1]
		q.slots[i] = slot{op: op, file: f}
		if !q.prepare(i) {
			q.again = append(q.again, i)
			return true
		}
	}
	return false
}

func (q *queue) prepare(i uint32) bool {
	s := &q.slots[i]
	return q.ring.prepare(s.op, s.done, s.file.Fd(), uint64(i))
}

// reap passes on the completions after an enter that has returned err.
func (q *queue) reap(err error, each func(id uint64, res int32)) {
	if q.ring.reap(each) == 0 && err != nil {
		time.Sleep(100 * time.Microsecond) // the kernel is short of memory
	}
}

// complete ends the op in slot id, or tries it again.
func (q *queue) complete(id uint64, res int32) {
	i := uint32(id)
	s := &q.slots[i]
	n, err := int(res), error(nil)
	if res < 0 {
		n, err = 0, syscall.Errno(-res)
		if (err == syscall.EINTR || err == syscall.EAGAIN) && s.tries < retries {
			s.tries++
			q.again = append(q.again, i)
			return
		}
	}
	// Before Linux 5.9 a read through the page cache ends at the first page that is not there. The rest of a transfer
	// that is really short brings its error, or nothing.
	if s.done += n; n > 0 && n%engine.Align == 0 && s.done < len(s.op.Buf) {
		q.again = append(q.again, i)
		return
	}
	op, f, n := s.op, s.file, s.done
	*s = slot{}
	q.free = append(q.free, i)
	q.finish(f, op, host.Whole(op.Kind, n, len(op.Buf), err))
}

// finish ends op and its use of the file.
func (q *queue) finish(f *File, op *engine.Op, err error) {
	q.ended.Add(1)
	op.Finish(f.Name(), err)
	f.Leave()
}
