package lan

import (
	"bytes"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// framesInFlight bounds a delayed cable in one direction.
const framesInFlight = 1 << 14

// Delay adds to the round trips between a host and all others, until its next boot. Faults that name the host no longer
// apply. The frames pass through this process, because not every kernel has netem.
func (l *LAN) Delay(h *Host, roundTrip time.Duration) error {
	port := h.port()
	far, near, bridge := port+"f", port+"n", port+"b"
	var ends [2]*os.File
	for i, name := range []string{far, near} {
		if err := l.bridge.inside(unix.CLONE_NEWNET, func() (err error) { ends[i], err = openTap(name); return err }); err != nil {
			return fmt.Errorf("make the device %s: %w", name, err)
		}
		l.taps = append(l.taps, ends[i])
	}
	go carry(ends[0], ends[1], roundTrip/2)
	go carry(ends[1], ends[0], roundTrip/2)
	return l.bridge.all(
		"ip link add "+bridge+" up type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
		"ip link set "+port+" master "+bridge,
		fmt.Sprintf("ip link set %s master %s txqueuelen %d up", far, bridge, framesInFlight),
		fmt.Sprintf("ip link set %s master lan0 txqueuelen %d up", near, framesInFlight))
}

// openTap makes a device that passes TCP in frames of up to 64 KiB.
func openTap(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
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

// carry copies frames, each after a delay, until from is closed.
func carry(from, to *os.File, delay time.Duration) {
	type frame struct {
		due   time.Time
		bytes []byte
	}
	cable := make(chan frame, framesInFlight)
	defer close(cable)
	go func() {
		for f := range cable {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.bytes) // a network may lose it
		}
	}()
	for buf := make([]byte, 128<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		cable <- frame{time.Now().Add(delay), bytes.Clone(buf[:n])}
	}
}
