// Package clock has the clocks that a promise between hosts may rest on. Go's own
// time stands still while the host sleeps, and the wall clock of a host may be wrong:
// a lease is measured with Boot, and what another host has dated with its Remote.
// Whoever makes, holds or judges a lease uses it; it owns no state.
package clock

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Boot is the time since the host was started, with the time that it slept
// (CLOCK_BOOTTIME). Nobody can set it.
//
// Only a system call tells it, which is too dear for each request. But a sleep puts
// the wall clock ahead of Go's time by as much as it does the boot clock: as long as
// those two keep their distance, so does the third.
func Boot() time.Duration {
	now := time.Now()
	awake := now.Sub(begun)
	wall := time.Duration(now.UnixNano()) - awake
	d := ahead.Load()
	if d == nil || (wall-d.wall).Abs() > time.Millisecond {
		d = &distance{wall, bootAhead()}
		ahead.Store(d)
	}
	return awake + d.boot
}

// bootAhead is how far the boot clock is ahead of Go's time. Nothing may come between the
// looks at both.
func bootAhead() time.Duration {
	for {
		before := time.Since(begun)
		boot := read(unix.CLOCK_BOOTTIME)
		if time.Since(begun)-before < 100*time.Microsecond {
			return boot - before
		}
	}
}

// begun is what Go's time is counted from.
var begun = time.Now()

// distance is how far clocks were ahead of Go's time when the boot clock was read.
type distance struct{ wall, boot time.Duration }

var ahead atomic.Pointer[distance]

// Slept is how long the host has slept since it was started.
func Slept() time.Duration {
	for {
		awake := read(unix.CLOCK_MONOTONIC) // first, so that a sleep in between counts
		boot := read(unix.CLOCK_BOOTTIME)
		if read(unix.CLOCK_MONOTONIC)-awake < 100*time.Microsecond { // a preemption would count as sleep
			return boot - awake
		}
	}
}

func read(id int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(id, &t); err != nil {
		panic("BUG: the kernel has no such clock: " + err.Error())
	}
	return time.Duration(t.Nano())
}

// Alarm waits for times of the boot clock. Go's timers go off late when the host
// has slept.
type Alarm struct {
	file  *os.File
	clock int // of its timer
}

// NewAlarm makes an Alarm; it must be closed.
func NewAlarm() (*Alarm, error) {
	a, err := newAlarm(unix.CLOCK_BOOTTIME)
	if errors.Is(err, unix.EINVAL) { // before Linux 3.15
		return newAlarm(unix.CLOCK_MONOTONIC)
	}
	return a, err
}

func newAlarm(clock int) (*Alarm, error) {
	fd, err := unix.TimerfdCreate(clock, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &Alarm{os.NewFile(uintptr(fd), "timer"), clock}, nil
}

// Wait returns at a time of the boot clock, at once when it is over, and with an
// error when the Alarm is closed. One goroutine at a time may wait.
func (a *Alarm) Wait(at time.Duration) error {
	if a.clock == unix.CLOCK_BOOTTIME {
		return a.wait(at)
	}
	for { // a timer that stands still in a sleep is late by one step at most
		const step = 100 * time.Millisecond
		left := at - read(unix.CLOCK_BOOTTIME)
		if err := a.wait(read(unix.CLOCK_MONOTONIC) + min(left, step)); err != nil || left <= 0 {
			return err
		}
	}
}

// wait returns at a time of the timer's clock.
func (a *Alarm) wait(at time.Duration) error {
	conn, err := a.file.SyscallConn()
	if err != nil {
		return err
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(at, 1)))} // 0 would turn it off
	e := conn.Control(func(fd uintptr) { err = unix.TimerfdSettime(int(fd), unix.TFD_TIMER_ABSTIME, &spec, nil) })
	if e != nil {
		return e
	}
	if err != nil {
		return os.NewSyscallError("timerfd_settime", err)
	}
	var count [8]byte
	_, err = a.file.Read(count[:])
	return err
}

// Close ends Wait.
func (a *Alarm) Close() error { return a.file.Close() }

// Remote is the wall clock of another host, as far as that has told it. The zero
// value has heard nothing. It may be used by several goroutines.
type Remote struct{ ahead atomic.Int64 } // of Boot; 0: not known

// Heard notes what time it was there at a moment of the boot clock here.
func (r *Remote) Heard(there time.Time, at time.Duration) {
	r.ahead.Store(there.UnixNano() - int64(at))
}

// Now is the time there; ok false: it has not told.
func (r *Remote) Now() (now time.Time, ok bool) {
	ahead := r.ahead.Load()
	if ahead == 0 {
		return time.Time{}, false
	}
	return time.Unix(0, ahead+int64(Boot())), true
}
