package transport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
)

// The kernel keeps a request until it is answered on the descriptor from which it was read, by whichever process. So a
// successor needs only those descriptors and the Store, on any kernel. Until it has a client it parks all requests, in
// their order. It must read them all the same: programs get killed, and notifications wait for pages.

// Parker is the file system until then. A method that returns done has written an answer of n bytes.
type Parker interface {
	// Park sees each request once. If it is lost, in may be only its beginning, and it will get EIO.
	Park(in, out []byte, lost bool) (n int, done bool)
	// Overdue sees it from time to time.
	Overdue(in, out []byte, waited time.Duration) (n int, done bool)
	// Abandon says that it will not be carried out, since its program was killed.
	Abandon(in []byte)
}

type standby struct {
	*loop
	parker               Parker
	parked               []*parked
	stop, stopped, start chan struct{}
}

type parked struct {
	*Frame
	since       time.Time
	interrupted bool
	left        bool // the kernel has an answer
}

// Agree has server take the INIT that an earlier process has answered, and checks that it would answer the same.
func Agree(server *gofuse.ProtocolServer, m *state.Mount) error {
	init, out := slices.Clone(m.Init[:]), make([]byte, smallFrame)
	h := abi.Header(init)
	if h.Opcode != abi.OpInit {
		return errors.New("the state is not that of a mount")
	}
	_, code := server.HandleRequest([][]byte{init[:min(int(h.Length), len(init))]}, [][]byte{out})
	own := abi.As[gofuse.InitOut](out[abi.OutHeaderSize:])
	if code != gofuse.OK || own.Flags64() != m.Flags&^gofuse.CAP_HANDLE_KILLPRIV || own.Minor < m.Protocol || own.MaxWrite < m.MaxWrite {
		return fmt.Errorf("the mount has agreed on FUSE 7.%d with flags %#x and writes of %d bytes, and this version "+
			"has 7.%d, %#x and %d; unmount and mount again", m.Protocol, m.Flags, m.MaxWrite, own.Minor, own.Flags64(), own.MaxWrite)
	}
	return nil
}

// Resume takes over the Devices of a process that runs no more. Serve parks requests until Activate. Of those
// that the process has read, Resume returns the unanswered ones; they are valid until Serve. held is its Pause.Held.
func Resume(
	devices []int, read []*state.Request, held map[uint64][]byte, cfg Config, parker Parker,
) (_ *Conn, unanswered []*state.Request, _ error) {
	if err := cmp.Or(Agree(cfg.Server, cfg.Store.Mount), cfg.Handler.Negotiate(cfg.Store.Mount.Init[:])); err != nil {
		return nil, nil, err
	}
	r := newConn(devices[0], cfg)
	if len(devices) > 1 {
		r.useClone(devices[1])
	}
	s := &standby{loop: r.loops[0], parker: parker, stop: make(chan struct{}), stopped: make(chan struct{}), start: make(chan struct{})}
	for _, q := range read {
		h := q.Header()
		i := slices.IndexFunc(devices, func(fd int) bool { return answerInterrupt(fd, h.Unique, gofuse.OK) == nil })
		if i < 0 {
			s.places.Put(q)
			continue
		}
		s.inbox.place = q
		whole := len(held[h.Unique])
		copy(s.inbox.rest(), held[h.Unique][min(whole, state.RequestSize):])
		b := s.received(devices[i], max(whole, int(min(h.Length, state.RequestSize))))
		b.lost = whole == 0 && !q.Repeatable()
		s.backlog, unanswered = append(s.backlog, b), append(unanswered, q)
	}
	r.standby = s
	return r, unanswered, nil
}

// answerInterrupt answers the INTERRUPT of a request, whether or not there was one. With OK that does nothing, and with
// EAGAIN the kernel repeats it if there was. ENOENT: the request does not wait on this descriptor.
func answerInterrupt(fd int, request uint64, code gofuse.Status) error {
	const interruptBit = 1 // FUSE_INT_REQ_BIT
	b := make([]byte, abi.OutHeaderSize)
	_, err := unix.Write(fd, b[:abi.Refuse(b, request|interruptBit, code)])
	return err
}

func (b *Frame) repeatInterrupt() { _ = answerInterrupt(b.fd, b.unique, gofuse.EAGAIN) }

// Activate has the parked requests carried out, and all later ones. First it calls prepare, while the Parker does not run.
func (r *Conn) Activate(prepare func()) {
	close(r.standby.stop)
	select {
	case <-r.standby.stopped:
		prepare()
		close(r.standby.start)
	case <-r.dead:
	}
}

// run parks requests until Activate; false: the mount has ended first.
func (s *standby) run() bool {
	for _, b := range s.backlog {
		b.repeatInterrupt()
		s.park(b)
	}
	s.backlog = nil
	err := unix.SetNonblock(s.fd, true)
	if err == nil {
		err = cmp.Or(s.readAll(), unix.SetNonblock(s.fd, false))
	}
	if err != nil {
		s.end(err)
		return false
	}
	for _, p := range s.parked {
		s.backlog = append(s.backlog, p.Frame)
	}
	s.parked = nil
	close(s.stopped)
	<-s.start
	return true
}

func (s *standby) readAll() error {
	for begin, looked := time.Now(), time.Now(); ; {
		select {
		case <-s.stop:
			return nil
		default:
		}
		if time.Since(looked) > lookEvery {
			s.parked, looked = slices.DeleteFunc(s.parked, s.letGo), time.Now()
		}
		n, err := s.receive(s.fd, false)
		if err == nil {
			s.park(s.received(s.fd, n))
			continue
		}
		if err != unix.EAGAIN && !passing(err) {
			return err
		}
		pause := unix.NsecToTimespec(int64(min(time.Millisecond+time.Since(begin)/16, lookEvery)))
		_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(s.fd), Events: unix.POLLIN}}, &pause, nil) // the read tells
	}
}

func (s *standby) park(b *Frame) {
	done := true
	switch b.opcode {
	case abi.OpInterrupt:
		request := abi.As[gofuse.InterruptIn](b.Request()).Unique
		for _, p := range s.parked {
			p.interrupted = p.interrupted || p.unique == request
		}
	case abi.OpForget, abi.OpForgets:
		_ = s.answer(b, false) // they have no answer that could fail
	default:
		b.m, done = s.parker.Park(b.Request(), b.Out, b.lost)
	}
	if done {
		s.reply(b)
	} else {
		s.parked = append(s.parked, &parked{Frame: b, since: time.Now()})
	}
}

// letGo answers a request that cannot wait, and says whether nothing is left to do for it. See Request.doomed.
func (s *standby) letGo(p *parked) (done bool) {
	waited, flush := time.Since(p.since), p.opcode == abi.OpFlush
	fate := proc.GoesOn
	if !p.left && (p.interrupted || flush && waited > exitPatience*lookEvery) {
		fate = s.calls.fate(p.thread)
	}
	switch {
	case fate == proc.GoesOn, fate == proc.Unseen && (!p.interrupted || waited < unseenPatience*lookEvery):
		p.m, done = s.parker.Overdue(p.Request(), p.Out, waited)
	case flush: // it has yet to free locks
		s.answerInterrupted(p.unique, gofuse.EINTR)
		p.left = true
	default:
		s.parker.Abandon(p.Request())
		code := gofuse.EINTR
		if p.lost { // it may have taken effect
			code = gofuse.EIO
		}
		p.m, done = abi.Refuse(p.Out, p.unique, code), true
	}
	if done {
		s.reply(p.Frame)
	}
	return done
}

// nextParked takes the oldest request from the backlog.
func (r *loop) nextParked() *Frame {
	b := r.backlog[0]
	r.backlog[0], r.backlog = nil, r.backlog[1:]
	b.repeatInterrupt()
	return b
}
