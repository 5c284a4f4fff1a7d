package transport

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A small READ that one request to a chunkserver brings has no goroutine of its own. The reader of requests queues the question and
// goes on, and the goroutine that reads the connection answers the kernel.

// askRemote begins such a READ, which is no longer the caller's then. The caller has the right to read.
func (r *loop) askRemote(b *Frame) {
	q := b.Remote
	b.Remote = nil
	r.running.Add(1)
	r.remotes.Add(1)
	q.After = &r.arrived
	conn := q.Start(func(there bool) {
		r.remotes.Add(-1)
		if there && b.Read.Arrived() {
			r.endRead(b)
			r.arrived.add(b)
			return
		}
		go func() { // it takes another way, which may be long
			defer r.running.Done()
			r.endRead(b)
			r.reply(b)
		}()
	})
	if conn != nil && !r.batch.sendLater(conn) {
		conn.Flush()
	}
}

// arrivals are the answers to such READs whose bytes have come together. One system call sends them. Each counts in
// requests.running until then.
type arrivals struct {
	r   *Conn
	aio *aio // nil: each is sent by itself

	mu   sync.Mutex
	list []*Frame
}

// add has an answer sent now or by the Flush that must follow.
func (a *arrivals) add(b *Frame) {
	if b.m == 0 || a.aio == nil || !a.mu.TryLock() { // the goroutine of another connection is sending
		a.r.reply(b)
		a.r.running.Done()
		return
	}
	defer a.mu.Unlock()
	if a.list = append(a.list, b); len(a.list) == maxBatch {
		a.send()
	}
}

// Flush sends the answers.
func (a *arrivals) Flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.send()
}

func (a *arrivals) send() {
	switch len(a.list) {
	case 0:
		return
	case 1:
		a.r.reply(a.list[0])
	default:
		for _, b := range a.list {
			a.aio.answer(b)
		}
		a.aio.submit(a.r.submitted)
		a.aio.reap(a.r.submitted)
	}
	a.r.running.Add(-len(a.list))
	a.list = a.list[:0]
}

const (
	pollFrom = 8  // more READs for chunkservers than other requests, with which polling begins
	pollMost = 16 // so many other requests in a row end it at the latest
)

// polling waits for requests in Go's network poller while most of them are READs for chunkservers. Then one thread sleeps in one
// epoll_wait(2) for the kernel and for all connections, and wakes no other, not even the scheduler's watcher. At other times the
// device is not in the poller: each request would wake that for nothing. It belongs to whoever has the right to read.
type polling struct {
	source func() (int, error) // reads without sleep

	remote bool // the last request was such a READ
	score  int
	file   *os.File // a duplicate of the descriptor that never sleeps; nil: no polling
	raw    syscall.RawConn
	latest atomic.Pointer[os.File] // file, for wake

	try func(fd uintptr) bool // attempt, bound once so that a read makes no garbage
	n   int
	err error
}

// count counts the last request, when the next one has come, and says whether there is polling now. awake is the descriptor that
// never sleeps, or -1.
func (p *polling) count(awake int) bool {
	if p.remote {
		p.remote, p.score = false, min(p.score+1, pollMost)
	} else if p.score = max(p.score-1, 0); p.score == 0 {
		p.end()
	}
	if p.score >= pollFrom && p.file == nil && awake >= 0 {
		p.begin(awake)
	}
	return p.file != nil
}

// begin puts the device into the poller, if it can.
func (p *polling) begin(awake int) {
	fd, err := unix.FcntlInt(uintptr(awake), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		p.score = 0
		return
	}
	p.file, p.try = os.NewFile(uintptr(fd), "/dev/fuse"), p.attempt
	p.latest.Store(p.file)
	if p.raw, err = p.file.SyscallConn(); err != nil {
		p.end()
	}
}

// end takes the device out of the poller.
func (p *polling) end() {
	if p.file != nil {
		_ = p.file.Close() // nothing was written to it
		p.file, p.raw, p.score = nil, nil, 0
	}
}

// read waits for a request; not ok: it is to be read in the other way, which also tells what is wrong.
func (p *polling) read() (n int, ok bool) {
	if p.file == nil {
		return 0, false
	}
	if err := p.raw.Read(p.try); err != nil || p.err != nil {
		p.end()
		return 0, false
	}
	return p.n, true
}

// wake ends a read. Any goroutine may call it.
func (p *polling) wake() {
	if file := p.latest.Load(); file != nil {
		_ = file.SetReadDeadline(time.Unix(1, 0)) // it may be closed
	}
}

// attempt returns false when the device has to be waited for.
func (p *polling) attempt(uintptr) bool {
	for {
		if p.n, p.err = p.source(); !passing(p.err) {
			return p.err != unix.EAGAIN
		}
	}
}
