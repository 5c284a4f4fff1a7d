package fuse

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/VictoriaMetrics/metrics"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// requests carries the kernel's requests from /dev/fuse to the file system, the rarer ones
// through go-fuse's hands (see hot.go), and the answers back. It is ours and not go-fuse's
// for two reasons. It waits for the next request awake for a moment before it sleeps:
// waking a thread on another processor costs more than most answers. And it
// knows when the kernel has an answer, on which the order of pages rests.
//
// A request is answered by the goroutine that has read it; see loop.
type requests struct {
	server *gofuse.ProtocolServer
	fs     *fileSystem
	hot    bool // hotOps are carried out here
	log    *slog.Logger
	fd     int // reading it sleeps; owned
	awake  int // the same connection, and reading it never sleeps; -1: there is none

	loops   []*loop    // the first one runs all the time
	spare   chan *loop // those of the others that do not run
	follow  *following
	running sync.WaitGroup // those who read or answer
	ending  sync.Once
	dead    chan struct{} // closed when the connection to the kernel is: unmounted or aborted

	frames frames

	gathered  *metrics.Counter // requests that were read together with another one
	recruited *metrics.Counter // starts of a spare loop
	remotes   atomic.Int32     // READs that wait for a chunkserver without a goroutine
}

// newRequests takes over fd and answers INIT. Without hot, every request goes through server,
// which logs it if told so. spinFor is how long to wait awake, 0: not at all;
// memory is Config.Memory.
func newRequests(fd int, server *gofuse.ProtocolServer, fs *fileSystem, hot bool, spinFor time.Duration, memory func() int64, set *metrics.Set, log *slog.Logger) (*requests, error) {
	if set == nil {
		set = metrics.NewSet()
	}
	r := &requests{
		server: server, fs: fs, hot: hot, log: log, fd: fd, awake: -1, dead: make(chan struct{}),
		gathered:  set.GetOrCreateCounter("varve_fuse_gathered_requests_total"),
		recruited: set.GetOrCreateCounter("varve_fuse_loop_starts_total"),
	}
	r.frames.init(memory)
	first := r.addLoop(&fs.turns)
	first.spinner.init(spinFor, set)
	r.follow = newFollowing(set)
	r.fs.waits.fate, r.fs.waits.answer = fateOfThread, r.answerInterrupted
	err := r.initialize()
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	if spinFor > 0 && runtime.GOMAXPROCS(0) > 1 {
		if r.awake, err = cloneDevice(fd); err != nil {
			log.Debug("requests are not awaited awake", "err", err)
		} else if err = first.openAIO(); err != nil {
			log.Info("requests are answered one by one, which is slower for many programs at once", "err", err)
		}
	}
	if r.awake >= 0 {
		r.addSpares(min(runtime.GOMAXPROCS(0)/coresPerLoop, loopsMost) - 1)
	}
	return r, nil
}

// initialize answers the first request, INIT.
func (r *requests) initialize() error {
	b := r.frames.next()
	n, err := unix.Read(r.fd, b.in)
	if err != nil {
		return fmt.Errorf("handshake with the kernel: %w", err)
	}
	b = r.frames.fit(b, n)
	b.begin(r.fd, n)
	defer r.frames.put(b)
	flags := announced(b.in[:n])
	lacks, err := suits(flags)
	if err != nil {
		return err
	}
	if len(lacks) > 0 {
		r.log.Info("the mount is slower than with a newer kernel", "linux", release(), "why", strings.Join(lacks, "; "))
	}
	r.fs.mapsDirect = flags&gofuse.CAP_DIRECT_IO_ALLOW_MMAP != 0
	r.fs.notify.dirs.names.Store(flags&gofuse.CAP_HAS_EXPIRE_ONLY != 0)
	if err = r.answer(b, false); err == nil {
		err = sendAnswer(r.fd, b.out[:b.m])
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
		unix.Close(clone)
		return -1, fmt.Errorf("FUSE_DEV_IOC_CLONE: %w", err)
	}
	return clone, nil
}

// devClone is FUSE_DEV_IOC_CLONE, _IOR(229, 0, uint32_t).
const devClone = 0x8004e500

// serve answers until the connection ends and all requests are answered.
func (r *requests) serve() {
	r.loops[0].admit()
	r.running.Wait()
	for _, l := range r.loops {
		l.close()
	}
	unix.Close(r.fd)
	if r.awake >= 0 {
		unix.Close(r.awake)
	}
}

// pending says whether the kernel has another request.
func (r *requests) pending() bool {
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
// One that waits for a chunkserver may be left in any case: see beginRead.
func (r *requests) answer(b *frame, later bool) error {
	if b.n < headerSize {
		return fmt.Errorf("a request of %d bytes", b.n)
	}
	interrupt := b.opcode == opcodeInterrupt && b.n >= int(unsafe.Sizeof(gofuse.InterruptIn{}))
	m, done := 0, false
	if !r.fs.gate.free.Load() {
		m, done = r.fs.enter(b.in[:b.n], b.out)
	}
	switch {
	case done:
	case interrupt:
		done = r.fs.waits.interruptHot((*gofuse.InterruptIn)(unsafe.Pointer(&b.in[0])).Unique)
	case r.hot && b.opcode == opcodeRead:
		if m, done = r.fs.beginRead(b, later); b.disk != nil || b.remote != nil {
			return nil
		}
	case r.hot:
		m, done = r.fs.answerHot(b.in[:b.n], b.out)
	}
	if !done {
		var code gofuse.Status
		if m, code = r.server.HandleRequest([][]byte{b.in[:b.n]}, [][]byte{b.out}); code != gofuse.OK {
			m = refuse(b.out, b.unique, code)
		}
	}
	left := r.fs.waits.over(b.unique)
	switch {
	case interrupt && m > 0:
		return r.interruptLater(b.out[:m])
	case interrupt && !done:
		r.fs.waits.interrupt((*gofuse.InterruptIn)(unsafe.Pointer(&b.in[0])).Unique)
	case !left:
		b.m = m
	}
	return nil
}

// interruptLater sends the answer to an INTERRUPT whose request has not come to go-fuse yet, or is through. It
// makes the kernel send it again, if it is told on the descriptor on which it has sent the request.
func (r *requests) interruptLater(answer []byte) error {
	err := sendAnswer(r.fd, answer)
	if r.awake >= 0 {
		err = errors.Join(err, sendAnswer(r.awake, answer))
	}
	return err
}

// answerInterrupted answers a request whose handler has not returned. The kernel knows a request only on
// the descriptor on which it has sent it.
func (r *requests) answerInterrupted(request uint64) {
	var b [unsafe.Sizeof(gofuse.OutHeader{})]byte
	if err := r.interruptLater(b[:refuse(b[:], request, gofuse.EINTR)]); err != nil {
		r.log.Warn("an answer to the kernel", "err", err)
	}
}

// refuse makes an answer that is only an error, and returns its length.
func refuse(b []byte, unique uint64, code gofuse.Status) int {
	const size = int(unsafe.Sizeof(gofuse.OutHeader{}))
	*(*gofuse.OutHeader)(unsafe.Pointer(&b[0])) = gofuse.OutHeader{Length: uint32(size), Status: -int32(code), Unique: unique}
	return size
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

// headerSize is the length of what every request begins with.
const headerSize = int(unsafe.Sizeof(gofuse.InHeader{}))

// header is the beginning of a request of at least headerSize bytes.
func header(in []byte) *gofuse.InHeader { return (*gofuse.InHeader)(unsafe.Pointer(&in[0])) }

// Numbers of requests (enum fuse_opcode) of which more must be known here than
// go-fuse exports.
const (
	opcodeLookup      = 1
	opcodeForget      = 2
	opcodeGetAttr     = 3
	opcodeSetAttr     = 4
	opcodeSymlink     = 6
	opcodeMknod       = 8
	opcodeMkdir       = 9
	opcodeUnlink      = 10
	opcodeRmdir       = 11
	opcodeRename      = 12
	opcodeLink        = 13
	opcodeOpen        = 14
	opcodeRead        = 15
	opcodeWrite       = 16
	opcodeStatFS      = 17
	opcodeRelease     = 18
	opcodeFsync       = 20
	opcodeSetXattr    = 21
	opcodeGetXattr    = 22
	opcodeListXattr   = 23
	opcodeRemoveXattr = 24
	opcodeFlush       = 25
	opcodeInit        = 26
	opcodeReadDir     = 28
	opcodeReleaseDir  = 29
	opcodeFsyncDir    = 30
	opcodeGetLk       = 31
	opcodeSetLk       = 32
	opcodeSetLkw      = 33
	opcodeCreate      = 35
	opcodeInterrupt   = 36
	opcodeDestroy     = 38
	opcodeIoctl       = 39
	opcodeForgets     = 42
	opcodeFallocate   = 43
	opcodeReadDirPlus = 44
	opcodeRename2     = 45
	opcodeLseek       = 46
	opcodeCopyRange   = 47
)

// inPlace is the result of a READ whose bytes lie in the buffer that go-fuse gave:
// its answer needs no copy.
type inPlace []byte

// Size, Bytes and Done make it a gofuse.ReadResult.
func (b inPlace) Size() int { return len(b) }

// Bytes is gofuse.ReadResult's.
func (b inPlace) Bytes([]byte) ([]byte, gofuse.Status) { return b, gofuse.OK }

// Done is gofuse.ReadResult's.
func (inPlace) Done() {}

// replies knows the READs of the page cache whose answers are on their way.
type replies struct {
	mu    sync.Mutex
	reads map[uint64]*pageIO // by the request's number
}

// await has io.arrived called when the kernel has the answer.
func (r *replies) await(unique uint64, io *pageIO) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reads == nil {
		r.reads = make(map[uint64]*pageIO)
	}
	r.reads[unique] = io
}

// sent is called when a READ's answer is with the kernel, or lost.
func (r *replies) sent(unique uint64) {
	r.mu.Lock()
	io := r.reads[unique]
	delete(r.reads, unique)
	r.mu.Unlock()
	if io != nil {
		io.arrived()
	}
}
