package transport

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
)

// loop reads requests and answers them. One of its goroutines at a time reads; see leader. When there are several
// callers it takes several requests at once; see batch. A mount with many processors has several; see spares.go.
type loop struct {
	*Conn
	leader  *leader
	idle    chan struct{} // hands the right to read to one who rests
	resting atomic.Int32
	arrived arrivals
	places  state.Places
	opened  sync.Once // of a spare: its AIO

	// These belong to the one whose turn it is.
	batch   batch
	spinner spin
	polling polling
	holds   bool // leader.inHand
	inbox   inbox
	backlog []*Frame // came before there was a client, and precede all that are read
}

// addLoop makes a loop that does not run yet.
func (r *Conn) addLoop(t *leader) *loop {
	l := &loop{Conn: r, leader: t, idle: make(chan struct{}), arrived: arrivals{r: r}, places: state.Places{Of: &r.store.Requests}}
	t.admit, t.pending, t.later = l.admit, r.pending, l.batch.sendLater
	l.polling.source = l.tryRead
	r.loops = append(r.loops, l)
	return l
}

// openAIO lets the loop send many answers with one system call. After an error it still works.
func (r *loop) openAIO() (err error) {
	if r.batch.aio, err = newAIO(r.awake); err == nil {
		r.arrived.aio, err = newAIO(r.awake)
	}
	return err
}

// close gives back what the loop has. All requests are answered.
func (r *loop) close() {
	r.polling.end()
	for _, a := range []*aio{r.batch.aio, r.arrived.aio} {
		if a != nil {
			a.close()
		}
	}
}

// restMost is how many readers rest. What a new one costs is the growth of its stack.
const restMost = 16

// admit makes a reader, or wakes one.
func (r *loop) admit() {
	r.running.Add(1)
	select {
	case r.idle <- struct{}{}:
	default:
		go r.attend()
	}
}

// attend works whenever it is admitted, until there are enough who rest.
func (r *loop) attend() {
	for {
		r.work()
		r.running.Done()
		if r.resting.Add(1) > restMost {
			r.resting.Add(-1)
			return
		}
		select {
		case <-r.idle:
			r.resting.Add(-1)
		case <-r.dead:
			return
		}
	}
}

// work reads and answers requests as long as it is its turn. They come one after the other, or in a batch
// when there are several callers.
func (r *loop) work() {
	beside := r.affinities.reader()
	defer beside.end()
	r.sendDone() // who had the right before us waits for something, and so need not those that he has answered
	for answered := false; ; {
		b, err := r.next(answered && !beside.near())
		if err != nil && r.isSpare() { // the first loop hears of the end, too
			r.spare <- r
			return
		}
		if err != nil {
			r.end(err)
			return
		}
		keep, later := b.inline(), r.batch.mayRead()
		polls := r.isSpare() || r.polling.count(r.awake)
		switch {
		case keep:
			r.leader.keep(b.unique)
			if !polls { // a goroutine that is tied to a thread parks dearly
				beside.next(b.thread, b.opcode)
			}
		case b.opcode == abi.OpRead: // startRead gives the right on, when later READs can know of this one
			beside.end()
			r.leader.keep(b.unique)
		default:
			beside.end()
			r.leader.pass()
		}
		if err := r.answer(b, keep && later); err != nil {
			r.log.Warn("an answer to the kernel", "err", err)
		}
		if !keep {
			r.leader.yield(b.unique) // if it has not come that far
		}
		if !r.leader.kept(b.unique) {
			if b.Disk != nil {
				b.tookRead(0)
				r.endRead(b)
			} else if b.Remote != nil {
				b.Remote = nil
				r.endRead(b)
			}
			r.reply(b)
			return
		}
		switch answered = b.Remote == nil; {
		case b.Remote != nil:
			beside.leave()
			r.polling.remote = true
			r.askRemote(b)
		case b.Disk != nil:
			r.batch.reads = append(r.batch.reads, b)
		default:
			r.answered(b)
		}
	}
}

// read returns the next request and the descriptor that wants its answer. Who has
// just answered may wait awake: the next request is likely to come at once. Who was
// made to read because an answer has to wait sleeps, and leaves the processor to
// those that are waited for.
func (r *loop) read(answered bool) (fd, n int, err error) {
	if r.isSpare() {
		n, err = r.tryRead()
		return r.awake, n, err
	}
	if n, ok := r.polling.read(); ok {
		return r.awake, n, nil
	}
	if answered && r.awake >= 0 && r.spinner.begin() {
		for r.spinner.more() {
			if n, err = r.tryRead(); err != unix.EAGAIN && !passing(err) {
				break
			}
		}
		r.spinner.end(err == nil)
		if n > 0 || err != nil && err != unix.EAGAIN && !passing(err) {
			return r.awake, n, err
		}
	}
	for r.sparesRun() {
		if n, err = r.tryRead(); err != unix.EAGAIN && !passing(err) {
			return r.awake, n, err
		}
		_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(r.awake), Events: unix.POLLIN}}, nil, nil) // the read tells
	}
	for {
		if n, err = r.receive(r.fd, true); !passing(err) {
			if err == nil {
				r.hold()
			}
			return r.fd, n, err
		}
	}
}

// receive reads a request into the inbox. received must follow.
func (r *loop) receive(fd int, maySleep bool) (int, error) {
	if r.pausing() {
		return 0, errPaused
	}
	x := &r.inbox
	if x.place == nil {
		x.place = r.places.Take()
	}
	parts := [2]unix.Iovec{{Base: &x.place.Bytes[0], Len: state.RequestSize}, {Base: &x.rest()[0]}}
	parts[1].SetLen(len(x.rest()))
	var n uintptr
	var e unix.Errno
	if maySleep {
		n, _, e = unix.Syscall(unix.SYS_READV, uintptr(fd), uintptr(unsafe.Pointer(&parts)), uintptr(len(parts)))
	} else {
		n, _, e = unix.RawSyscall(unix.SYS_READV, uintptr(fd), uintptr(unsafe.Pointer(&parts)), uintptr(len(parts)))
	}
	switch {
	case e == 0:
		return int(n), nil
	case e == unix.EAGAIN && maySleep: // see Pause.wake
		return 0, errPaused
	}
	return 0, e
}

// received returns the frame of the request of n bytes in the inbox.
func (r *loop) received(fd, n int) *Frame {
	b := r.frames.take(&r.inbox, n)
	b.fd, b.places = fd, &r.places
	b.direct = b.opcode == abi.OpWrite && r.calls.order.read(b.Request(), r.sparesRun())
	r.inWork.Add(1)
	return b
}
