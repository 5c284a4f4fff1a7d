package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/VictoriaMetrics/metrics"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
)

// Conn carries the kernel's requests from /dev/fuse to the file system, the rarer ones
// through go-fuse's hands, and the answers back. It is ours and not go-fuse's
// for two reasons. It waits for the next request awake for a moment before it sleeps:
// waking a thread on another processor costs more than most answers. And it
// knows when the kernel has an answer, on which the order of pages rests.
//
// A request is answered by the goroutine that has read it; see loop.
type Conn struct {
	server  *gofuse.ProtocolServer
	handler Handler
	calls   *Calls
	store   *state.Store
	hot     bool
	log     *slog.Logger
	fd      int // reading it sleeps; owned
	awake   int // the same connection, and reading it never sleeps; -1: there is none

	loops      []*loop    // the first one runs all the time
	spare      chan *loop // those of the others that do not run
	affinities *affinities
	running    sync.WaitGroup // those who read or answer
	ending     sync.Once
	dead       chan struct{}

	frames frames

	inWork  atomic.Int32          // requests that were read and are not answered
	pause   atomic.Pointer[Pause] // the one that is under way, or the next
	standby *standby              // nil: this process has mounted

	gathered  *metrics.Counter // requests that were read together with another one
	recruited *metrics.Counter // starts of a spare loop
	remotes   atomic.Int32     // READs that wait for a chunkserver without a goroutine
}

func newConn(fd int, cfg Config) *Conn {
	set, log := cfg.Metrics, cfg.Log
	if set == nil {
		set = metrics.NewSet()
	}
	r := &Conn{
		server: cfg.Server, handler: cfg.Handler, calls: cfg.Calls, store: cfg.Store, hot: cfg.Hot,
		log: log, fd: fd, awake: -1, dead: make(chan struct{}),
		gathered:  set.GetOrCreateCounter("varve_fuse_gathered_requests_total"),
		recruited: set.GetOrCreateCounter("varve_fuse_loop_starts_total"),
	}
	r.frames.init(cfg.Memory)
	first := r.addLoop(&r.calls.leader)
	first.spinner.init(cfg.Spin, set)
	r.affinities = newAffinities(set)
	r.calls.fate, r.calls.answer = proc.FateOfThread, r.answerInterrupted
	r.pause.Store(newPause(r))
	return r
}

// NewConn takes over fd and answers INIT.
func NewConn(fd int, cfg Config) (*Conn, error) {
	r := newConn(fd, cfg)
	err := r.initialize()
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	if runtime.GOMAXPROCS(0) > 1 {
		if clone, err := cloneDevice(fd); err != nil {
			r.log.Debug("requests are read one by one", "err", err)
		} else {
			r.useClone(clone)
		}
	}
	return r, nil
}

// useClone takes over a descriptor that never sleeps.
func (r *Conn) useClone(fd int) {
	r.awake = fd
	if err := r.loops[0].openAIO(); err != nil {
		r.log.Info("requests are answered one by one, which is slower for many programs at once", "err", err)
	}
	r.addSpares(min(runtime.GOMAXPROCS(0)/coresPerLoop, loopsMost) - 1)
}

// initialize answers the first request, INIT.
func (r *Conn) initialize() error {
	in := make([]byte, writeHeader+abi.MaxRequest) // the kernel wants room for any request
	n, err := unix.Read(r.fd, in)
	if err != nil {
		return fmt.Errorf("handshake with the kernel: %w", err)
	}
	x := &r.loops[0].inbox
	x.place = new(state.Request) // a successor must not find it in the Store
	b := r.frames.take(x, copy(x.place.Bytes[:], in[:n]))
	defer r.frames.put(b)
	if err := r.handler.Negotiate(b.Request()); err != nil {
		return err
	}
	if err = r.answer(b, false); err == nil {
		m, agreed := r.store.Mount, abi.As[gofuse.InitOut](b.Out[abi.OutHeaderSize:max(b.m, abi.OutHeaderSize)])
		copy(m.Init[:], b.Request())
		// Before Linux 5.11 this keeps the kernel from setting a mode in a truncation or chown. Later kernels do not get it,
		// since a worker of 0.6.0 would refuse the mount.
		if agreed.Flags&gofuse.CAP_HANDLE_KILLPRIV_V2 == 0 {
			agreed.Flags |= abi.As[gofuse.InitIn](b.Request()).Flags & gofuse.CAP_HANDLE_KILLPRIV
			(*gofuse.InitOut)(unsafe.Pointer(&b.Out[abi.OutHeaderSize])).Flags = agreed.Flags
		}
		m.Flags, m.Protocol, m.MaxWrite = agreed.Flags64(), agreed.Minor, agreed.MaxWrite
		// A successor need not agree to what this adds.
		fitSysctls(os.DirFS(sysctlDir), (*gofuse.InitOut)(unsafe.Pointer(&b.Out[abi.OutHeaderSize])), r.log)
		err = sendAnswer(r.fd, b.Out[:b.m])
	}
	if err != nil {
		return fmt.Errorf("handshake with the kernel: %w", err)
	}
	return nil
}

// cloneDevice opens /dev/fuse once more for the same connection, without sleep.
func cloneDevice(fd int) (int, error) {
	clone, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, deviceError(err)
	}
	if err := unix.IoctlSetPointerInt(clone, devClone, fd); err != nil {
		_ = unix.Close(clone)
		return -1, fmt.Errorf("FUSE_DEV_IOC_CLONE: %w", err)
	}
	return clone, nil
}

// devClone is FUSE_DEV_IOC_CLONE, _IOR(229, 0, uint32_t).
const devClone = 0x8004e500

// Serve answers until the connection ends and all requests are answered.
func (r *Conn) Serve() {
	if r.standby == nil || r.standby.run() {
		r.loops[0].admit()
	}
	r.running.Wait()
	for _, l := range r.loops {
		l.close()
	}
	_ = unix.Close(r.fd)
	if r.awake >= 0 {
		_ = unix.Close(r.awake)
	}
}

// Dead is closed when the connection to the kernel is: unmounted or aborted.
func (r *Conn) Dead() <-chan struct{} { return r.dead }

// Stands asks the kernel whether the connection does. Dead tells only when a loop has come to read.
func (r *Conn) Stands() bool {
	p := []unix.PollFd{{Fd: int32(r.fd)}} // it reports only errors
	_, _ = unix.Poll(p, 0)                // a signal interrupts it only if there is none
	select {
	case <-r.dead: // fd may have been closed
		return false
	default:
		return p[0].Revents == 0
	}
}

// end notes that no more requests can be read.
func (r *Conn) end(err error) {
	r.ending.Do(func() { close(r.dead) })
	if !errors.Is(err, unix.ENODEV) { // which is the end of the mount
		r.log.Error("requests of the kernel cannot be read", "err", err)
	}
}

// Devices are the descriptors from which requests are read. While they are open, another process can answer those.
func (r *Conn) Devices() []int {
	if r.awake < 0 {
		return []int{r.fd}
	}
	return []int{r.fd, r.awake}
}

// pending says whether the kernel has another request.
func (r *Conn) pending() bool {
	p := unix.PollFd{Fd: int32(r.fd), Events: unix.POLLIN}
	var now unix.Timespec // not every architecture has poll(2)
	n, _, e := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&now)), 0, 0, 0)
	return e == 0 && n > 0
}

// passing says whether the next read may do better: a signal, or a request that
// was taken back meanwhile.
func passing(err error) bool { return err == unix.EINTR || err == unix.ENOENT }

// tryRead is a read that does not sleep, of which the Go scheduler need not know.
func tryRead(fd int, b []byte) (int, error) {
	n, _, e := unix.RawSyscall(unix.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if e != 0 {
		return 0, e
	}
	return int(n), nil
}

// answer has a request carried out; b.m is the length of the answer then, 0: there is none. With later, a READ
// may be left at the point where only a disk is to be read: then b.disk is set, and tookRead and endRead must follow.
// One that waits for a chunkserver may be left in any case: see Handler.BeginRead.
func (r *Conn) answer(b *Frame, later bool) error {
	if b.n < abi.HeaderSize {
		return fmt.Errorf("a request of %d bytes", b.n)
	}
	interrupt := b.opcode == abi.OpInterrupt && b.n >= int(unsafe.Sizeof(gofuse.InterruptIn{}))
	if b.lost {
		b.m = abi.Refuse(b.Out, b.unique, gofuse.EIO)
		return nil
	}
	if b.opcode == abi.OpWrite {
		r.pause.Load().holdWrite(b)
	}
	m, done := r.handler.Admit(b.Request(), b.Out)
	b.saved.Begin()
	switch {
	case done:
	case interrupt:
		done = r.calls.interruptHot((*gofuse.InterruptIn)(unsafe.Pointer(&b.in[0])).Unique)
	case r.hot && b.opcode == abi.OpForget:
		q := abi.As[gofuse.ForgetIn](b.Request())
		r.handler.Forget(q.NodeId, q.Nlookup)
		return nil
	case r.hot && b.opcode == abi.OpRead:
		if m, done = r.handler.BeginRead(b, later); b.Disk != nil || b.Remote != nil {
			return nil
		}
	case r.hot && b.Data != nil:
		m, done = r.handler.AnswerWrite(b)
	case r.hot, b.opcode == abi.OpSyncFS: // Server does not know that one
		m, done = r.handler.AnswerHot(b.Request(), b.Out)
	}
	if !done {
		var code gofuse.Status
		b.join()
		if m, code = r.server.HandleRequest([][]byte{b.Request()}, [][]byte{b.Out}); code != gofuse.OK {
			m = abi.Refuse(b.Out, b.unique, code)
		}
	}
	if m >= abi.OutHeaderSize && b.opcode != abi.OpRead {
		r.handler.Answered(abi.Header(b.Request()), gofuse.Status(-abi.As[gofuse.OutHeader](b.Out).Status))
	}
	left := r.calls.Over(b.unique)
	switch {
	case interrupt && m > 0:
		return r.interruptLater(b.Out[:m])
	case interrupt && !done:
		r.calls.interrupt((*gofuse.InterruptIn)(unsafe.Pointer(&b.in[0])).Unique)
	case !left:
		b.m = m
	}
	return nil
}

// interruptLater sends the answer to an INTERRUPT whose request has not come to go-fuse yet, or is through. It
// makes the kernel send it again, if it is told on the descriptor on which it has sent the request.
func (r *Conn) interruptLater(answer []byte) error {
	err := sendAnswer(r.fd, answer)
	if r.awake >= 0 {
		err = errors.Join(err, sendAnswer(r.awake, answer))
	}
	return err
}

// answerInterrupted answers a request whose handler has not returned. The kernel knows a request only on
// the descriptor on which it has sent it.
func (r *Conn) answerInterrupted(request uint64, code gofuse.Status) {
	var b [unsafe.Sizeof(gofuse.OutHeader{})]byte
	if err := r.interruptLater(b[:abi.Refuse(b[:], request, code)]); err != nil {
		r.log.Warn("an answer to the kernel", "err", err)
	}
}

// quickAnswer is up to how many bytes an answer is written without a word to Go's
// scheduler: the kernel copies it and wakes the caller. Otherwise the scheduler's
// watcher (sysmon) takes the processor away from us while we are in there, now and
// then, since we run for long without a pause; to get it back takes longer than the
// answer, and what it finds makes the watcher look again every 20 us.
const quickAnswer = 64 << 10

// sendAnswer writes an answer.
func sendAnswer(fd int, b []byte) error {
	for {
		var err error
		if len(b) <= quickAnswer {
			if _, _, e := unix.RawSyscall(unix.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b))); e != 0 {
				err = e
			}
		} else {
			_, err = unix.Write(fd, b)
		}
		if err != unix.EINTR {
			return answerError(err)
		}
	}
}

// answerError is the error of an answer that was written. ENOENT is none: nobody waits any more.
func answerError(err error) error {
	if err == unix.ENOENT || err == unix.ENODEV {
		return nil
	}
	return err
}
