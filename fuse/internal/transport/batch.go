package transport

import (
	"errors"
	"runtime"
	"slices"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
)

// When several programs call at once, requests come while others are answered. Then all that wait are
// read before the first is carried out, and one system call (aio.go) sends all answers and begins to
// read what READs want from disks of this host.
// That is worth it: to answer by itself wakes one caller, who takes the processor from us, and so on.
//
// With one caller there is nothing to put together, and that would only be a longer way.

const (
	maxBatch   = 32 // requests in the batch
	gatherMost = 16 // of them, so many are read before the first is answered

	// All processors together leave so many reads of disks to the batch, and each of many at least a few. Others are
	// made by goroutines of their own: what each costs is mostly processor time, and a disk may hang.
	readsOnAll = 32
	readsLeast = 4
)

// batch are the requests that are in hand. It belongs to whoever has the right to read: if that is given on in
// the middle of a handler, so are the others' requests and answers.
type batch struct {
	todo  []*Frame // they were read
	done  []*Frame // they are answered, but the kernel has not been told
	reads []*Frame // READs for which a disk is to be read
	with  int      // so many of the last two are in flight
	aio   *aio     // nil: there is none, and requests come one by one

	unsent []client.Flusher // where requests have queued questions that leave when nothing is left to do

	last uint32 // the thread that made the last request which waited for us
	many bool   // it was another one than that before, or does not wait for each answer
	over bool   // there are no more requests
}

func (t *batch) size() int { return len(t.todo) + len(t.done) + len(t.reads) + t.with }

// mayRead says whether a READ may leave it to the batch to read a disk: it is not alone there, nor are there too many.
func (t *batch) mayRead() bool {
	return t.aio != nil && t.size() > 0 && len(t.reads)+t.with < min(max(readsOnAll/runtime.GOMAXPROCS(0), readsLeast), maxBatch/2)
}

// sendLater takes over the sending of what a request has queued, if others follow in the batch that may add to it.
func (t *batch) sendLater(to client.Flusher) bool {
	if len(t.todo) == 0 {
		return false
	}
	if !slices.Contains(t.unsent, to) {
		t.unsent = append(t.unsent, to)
	}
	return true
}

// sendQueued sends it.
func (t *batch) sendQueued() {
	for _, to := range t.unsent {
		to.Flush()
	}
	clear(t.unsent)
	t.unsent = t.unsent[:0]
}

// next returns the next request to be carried out. Before it waits for one, all questions and answers are sent.
func (r *loop) next(awake bool) (*Frame, error) {
	t := &r.batch
	for len(t.todo) == 0 {
		r.release()
		t.sendQueued()
		if len(t.done) > 1 || len(t.reads) > 0 || t.with > 0 {
			r.submit()
			continue
		}
		r.sendDone()
		if len(r.backlog) > 0 {
			return r.nextParked(), nil
		}
		r.frames.gate.Enter(0)
		fd, n, err := r.read(awake)
		if err != nil {
			if err == errPaused && !r.isSpare() {
				r.pause.Load().restReader()
				continue
			}
			return nil, err
		}
		b := r.take(fd, n)
		if b.thread != 0 { // the kernel sends some in nobody's name
			t.many, t.last = t.aio != nil && (b.thread != t.last || r.remotes.Load() > 0), b.thread
		}
		if t.many {
			r.gather()
		}
	}
	b := t.todo[0]
	t.todo = t.todo[:copy(t.todo, t.todo[1:])]
	return b, nil
}

// take puts the request of n bytes that was read in the batch.
func (r *loop) take(fd, n int) *Frame {
	b := r.received(fd, n)
	r.batch.todo = append(r.batch.todo, b)
	return b
}

// gather takes what requests there are. A large one is the last: its memory is to be asked for.
func (r *loop) gather() {
	for t := &r.batch; t.size() < maxBatch && len(t.todo) < gatherMost; {
		n, err := r.tryRead()
		if err == nil {
			r.gathered.Inc()
			if r.take(r.awake, n).held > 0 {
				break
			}
			continue
		}
		if !passing(err) {
			t.over = err != unix.EAGAIN && err != errPaused
			return
		}
	}
	r.recruit()
}

// submit sends all answers and begins to read disks. While reads are in flight it waits until one is through or there
// are requests.
func (r *loop) submit() {
	t := &r.batch
	reading := len(t.reads)+t.with > 0
	t.with += len(t.done) + len(t.reads)
	for _, b := range t.done {
		t.aio.answer(b)
	}
	for _, b := range t.reads {
		t.aio.read(b)
	}
	t.done, t.reads = t.done[:0], t.reads[:0]
	t.aio.submit(r.through)
	t.aio.reap(r.through)
	requests := reading
	if t.with > 0 && len(t.done) == 0 {
		device := r.fd
		if t.over || r.pausing() {
			device = -1
		}
		requests = t.aio.await(device)
		t.aio.reap(r.through)
	}
	if requests {
		r.gather()
	}
}

// through is called for each answer that was sent, or could not be, and each disk that was read.
func (r *loop) through(b *Frame, result int) {
	r.batch.with--
	switch {
	case b.Disk == nil:
		r.submitted(b, result)
	case b.tookRead(result):
		r.endRead(b)
		r.answered(b)
	default:
		r.running.Add(1)
		go func() { // it takes another way, which may be long
			defer r.running.Done()
			r.endRead(b)
			r.reply(b)
		}()
	}
}

// submitted takes the result of an answer that was sent by AIO.
func (r *Conn) submitted(b *Frame, result int) {
	if result == b.m || result < 0 && answerError(unix.Errno(-result)) == nil {
		r.sent(b)
		return
	}
	r.log.Warn("an answer to the kernel is sent again", "result", result, "request", b.opcode, "bytes", b.m)
	r.reply(b)
}

// answered has the answer to a request sent with the next ones, if it has one.
func (r *loop) answered(b *Frame) {
	if b.m > 0 {
		r.batch.done = append(r.batch.done, b)
	} else {
		r.sent(b)
	}
}

// sendDone sends all answers, each by itself.
func (r *loop) sendDone() {
	for _, b := range r.batch.done {
		r.reply(b)
	}
	r.batch.done = r.batch.done[:0]
}

// reply sends the answer to a request, if it has one. If the kernel does not take it the request gets EIO: its
// caller would wait for ever.
func (r *Conn) reply(b *Frame) {
	if b.m > 0 {
		if err := b.send(); err != nil {
			err = errors.Join(err, sendAnswer(b.fd, b.Out[:abi.Refuse(b.Out, b.unique, gofuse.EIO)]))
			r.log.Warn("the kernel refuses an answer", "err", err, "request", b.opcode, "bytes", b.m)
		}
	}
	r.sent(b)
}

// send writes the answer.
func (b *Frame) send() error {
	if b.View.Empty() || b.m == abi.OutHeaderSize {
		return sendAnswer(b.fd, b.Out[:b.m])
	}
	answer := append([][]byte{b.Out[:abi.OutHeaderSize]}, b.View.Parts...)
	for {
		if _, err := unix.Writev(b.fd, answer); err != unix.EINTR {
			return answerError(err)
		}
	}
}

// sent ends a request: the kernel has the answer.
func (r *Conn) sent(b *Frame) {
	r.handler.Sent(b.opcode, b.thread, b.unique)
	if b.direct {
		b.direct = false
		r.calls.order.answered(b.unique)
	}
	if b.saved != nil {
		b.places.Put(b.saved)
		b.saved = nil
		r.inWork.Add(-1)
	}
	r.frames.put(b)
}
