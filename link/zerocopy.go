package link

import (
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// With Config.ZeroCopy a socket gets references to the pages of large data, by vmsplice(2) and splice(2). The kernel does
// not say when it is done with them. So that is only for Start and Queue, whose data stays as it is until the reply. If
// the connection fails first the peer may get other bytes, which it refuses by their checksums.

const (
	spliceFrom = 256 << 10 // bytes of data; below that, two system calls cost more than a copy
	pipeSize   = 1 << 20
)

// splicer is the pipe of a connection. It belongs to whoever has the right to write.
type splicer struct {
	pipe   []int // nil: it is not made yet
	failed bool  // to make it; data is copied
	held   int   // bytes in the pipe: the next ones to be written
}

// suits reports whether a batch has large data, all of which stays until the reply. It makes the pipe for the first one.
func (s *splicer) suits(batch []frame) bool {
	large := func(f frame) bool { return len(f.data) >= spliceFrom }
	changes := func(f frame) bool { return large(f) && !f.stays || len(f.head) >= spliceFrom }
	if s == nil || s.failed || !slices.ContainsFunc(batch, large) || slices.ContainsFunc(batch, changes) {
		return false
	}
	if s.pipe == nil {
		pipe := make([]int, 2)
		if s.failed = unix.Pipe2(pipe, unix.O_CLOEXEC|unix.O_NONBLOCK) != nil; s.failed {
			return false
		}
		s.pipe = pipe
		_, err := unix.FcntlInt(uintptr(pipe[1]), unix.F_SETPIPE_SZ, pipeSize) // fs.pipe-user-pages-soft may forbid it
		s.failed = err != nil
	}
	return !s.failed
}

func (s *splicer) close() {
	if s != nil {
		for _, fd := range s.pipe {
			_ = unix.Close(fd) // the connection is dead
		}
	}
}

// write sends iov as far as the socket takes it, or with wait all of it. It returns the rest.
func (s *splicer) write(raw syscall.RawConn, iov [][]byte, wait bool) (rest [][]byte, sent int, err error) {
	closed := raw.Write(func(fd uintptr) bool {
		for err = nil; len(iov) > 0 && (err == nil || err == unix.EINTR); {
			var n int
			if n, err = s.writeSome(int(fd), iov); err == nil {
				iov, sent = advance(iov, n), sent+n
			}
		}
		return err != unix.EAGAIN || !wait
	})
	if closed != nil || err == unix.EAGAIN {
		err = closed
	}
	return iov, sent, err
}

// writeSome sends the small pieces at the start of iov, or some of the large one.
func (s *splicer) writeSome(socket int, iov [][]byte) (int, error) {
	if s.held == 0 {
		switch large := slices.IndexFunc(iov, func(b []byte) bool { return len(b) >= spliceFrom }); {
		case large < 0:
			return unix.Writev(socket, iov)
		case large > 0:
			return unix.SendmsgBuffers(socket, iov[:large], nil, nil, unix.MSG_MORE)
		}
		pages := []unix.Iovec{{Base: &iov[0][0]}}
		pages[0].SetLen(len(iov[0]))
		n, err := unix.Vmsplice(s.pipe[1], pages, unix.SPLICE_F_NONBLOCK)
		if err != nil {
			return 0, err
		}
		s.held = n
	}
	n, err := unix.Splice(s.pipe[0], nil, socket, nil, s.held, unix.SPLICE_F_NONBLOCK)
	if err != nil {
		return 0, err
	}
	s.held -= int(n)
	return int(n), nil
}
