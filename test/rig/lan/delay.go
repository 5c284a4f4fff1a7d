package lan

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// framesInFlight is the most Ethernet frames that a delayed link queues. Further ones are dropped.
const framesInFlight = 1 << 14

// Delay adds roundTrip to the latency between h and all other hosts, until h's next boot. Faults that name h no longer
// apply. The frames pass through this process, because not every kernel has netem. A further call changes the delay.
func (l *LAN) Delay(h *Host, roundTrip time.Duration) error {
	port := h.port()
	if c := l.cables[port]; c != nil {
		c.delay.Store(int64(roundTrip / 2))
		return nil
	}
	far, near, bridge := port+"f", port+"n", port+"b"
	c := new(cable)
	for i, name := range []string{far, near} {
		if err := l.bridge.inside(unix.CLONE_NEWNET, func() (err error) { c.ends[i], err = openTap(name); return err }); err != nil {
			return fmt.Errorf("make the device %s: %w", name, err)
		}
	}
	c.delay.Store(int64(roundTrip / 2))
	l.cables[port] = c
	go c.carry()
	return l.bridge.all(
		"ip link add "+bridge+" up type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
		"ip link set "+port+" master "+bridge,
		fmt.Sprintf("ip link set %s master %s txqueuelen %d up", far, bridge, framesInFlight),
		fmt.Sprintf("ip link set %s master lan0 txqueuelen %d up", near, framesInFlight))
}

// openTap creates a tap device with TCP segmentation offload, so that it passes frames of up to 64 KiB.
func openTap(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4|unix.TUN_F_TSO6)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// cable joins two tap devices, and delays the Ethernet frames between them.
type cable struct {
	ends   [2]*os.File
	delay  atomic.Int64 // in each direction, as a time.Duration
	closed atomic.Bool
}

// carry copies frames in both directions, each after the delay, until the cable is closed. It waits in the kernel, on
// a thread with a high priority, because Go's timers are late by up to a millisecond.
func (c *cable) carry() {
	defer c.ends[0].Close()
	defer c.ends[1].Close()
	runtime.LockOSThread() // never unlocked: the thread ends with this goroutine
	// If the kernel refuses the timer slack or the priority, the delay is only less exact.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), -15)
	type frame struct {
		due   time.Time
		to    int32
		bytes []byte
	}
	var queue []frame
	ends := []unix.PollFd{{Fd: int32(c.ends[0].Fd()), Events: unix.POLLIN}, {Fd: int32(c.ends[1].Fd()), Events: unix.POLLIN}}
	for buf := make([]byte, 128<<10); !c.closed.Load(); {
		wait := time.Second
		if len(queue) > 0 {
			wait = max(0, time.Until(queue[0].due))
		}
		if _, err := unix.Ppoll(ends, new(unix.NsecToTimespec(int64(wait))), nil); err != nil {
			continue // interrupted by a signal
		}
		for i, end := range ends {
			if end.Revents == 0 {
				continue
			}
			if n, err := unix.Read(int(end.Fd), buf); err == nil && len(queue) < framesInFlight {
				queue = append(queue, frame{time.Now().Add(time.Duration(c.delay.Load())), ends[1-i].Fd, bytes.Clone(buf[:n])})
			}
		}
		for ; len(queue) > 0 && time.Until(queue[0].due) <= 0; queue = queue[1:] {
			_, _ = unix.Write(int(queue[0].to), queue[0].bytes) // a failure is like a lost frame
		}
	}
}

// RoundTrip measures the median round-trip time to another host, by connecting to a closed port there.
func (h *Host) RoundTrip(to *Host, tries int) (time.Duration, error) {
	const closedPort = 9
	times := make([]time.Duration, tries)
	err := h.Do(func() error {
		family, addr := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.Addr.As16(), Port: closedPort})
		if to.Addr.Is4() {
			family, addr = unix.AF_INET, &unix.SockaddrInet4{Addr: to.Addr.As4(), Port: closedPort}
		}
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		for i := range times {
			began := time.Now()
			if err := unix.Connect(fd, addr); err != unix.ECONNREFUSED {
				return fmt.Errorf("%s has not refused a connection from %s: %v", to.Name, h.Name, err)
			}
			times[i] = time.Since(began)
		}
		return nil
	})
	slices.Sort(times)
	return times[tries/2], err
}
