package link

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// TestLowWater: a reader sleeps until its bulk data has come, unless it is nudged. Later it wakes for a single byte.
func TestLowWater(t *testing.T) {
	if !hasLowWater() {
		t.Skip("needs Linux 4.18")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer ln.Close()
	sender, err := net.Dial("tcp", ln.Addr().String())
	must(err)
	defer sender.Close()
	receiver, err := ln.AcceptTCP()
	must(err)
	defer receiver.Close()
	raw, err := receiver.SyscallConn()
	must(err)

	r, got := newSocketReader(raw), make(chan int, 1)
	for _, c := range []struct {
		whole, nudged bool
		mark, sent    int
	}{{true, true, lowWaterFrom, 10}, {true, false, lowWaterFrom, lowWaterFrom}, {false, false, 1, 1}} {
		r.whole = c.whole
		go func() {
			n, _ := r.Read(make([]byte, lowWaterFrom)) // 0 after an error
			got <- n
		}()
		eventually(t, "the reader waits", func() (waits bool) {
			must(raw.Control(func(fd uintptr) {
				mark, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT)
				waits = mark == c.mark
			}))
			return waits
		})
		_, err := sender.Write(make([]byte, c.sent))
		if must(err); c.nudged {
			r.nudge()
		}
		for n := <-got; n != c.sent; { // a kernel that is short of memory wakes it early
			more, err := receiver.Read(make([]byte, c.sent-n))
			must(err)
			n += more
		}
	}
}
