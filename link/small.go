package link

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// A connection with Config.SmallPackets announces the smallest segment size that every network has to carry. That is
// how the called side knows of it, and how the kernel of an older version is held to it.
const (
	smallSegment = 536
	smallWrite   = 512 // fits into one such segment beside the options of TCP
)

// announceSmall is a net.Dialer's Control.
func announceSmall(_, _ string, raw syscall.RawConn) error {
	var err error
	if e := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment) }); e != nil {
		return e
	}
	return err
}

// smallConn sends each segment by itself. Else the kernel would hand many to the network card as one large packet, and
// with tunnels and virtual cards it is often those that are lost.
type smallConn struct {
	net.Conn // hides the socket, which link would write to directly
	raw      syscall.RawConn
}

// bySegmentSize returns a smallConn for a socket that has small segments, and any other as it is.
func bySegmentSize(nc net.Conn) net.Conn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nc
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nc
	}
	size := 0
	if e := raw.Control(func(fd uintptr) { size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) }); e != nil || err != nil || size > smallSegment {
		return nc
	}
	return &smallConn{nc, raw}
}

func (c *smallConn) Write(p []byte) (n int, err error) {
	if e := c.raw.Write(func(fd uintptr) bool {
		for n < len(p) && err == nil {
			switch sent, e := unix.SendmsgN(int(fd), p[n:min(n+smallWrite, len(p))], nil, nil, unix.MSG_EOR|unix.MSG_NOSIGNAL); e {
			case nil:
				n += sent
			case unix.EAGAIN:
				return false
			case unix.EINTR:
			default:
				err = e
			}
		}
		return true
	}); e != nil {
		return n, e
	}
	return n, err
}

// tcpOf is the socket of a connection; nil: it is not TCP.
func tcpOf(nc net.Conn) *net.TCPConn {
	if small, ok := nc.(*smallConn); ok {
		nc = small.Conn
	}
	tcp, _ := nc.(*net.TCPConn)
	return tcp
}
