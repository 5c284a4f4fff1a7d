package mount

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/systemd"
)

const (
	// busyPatience is how long a mount that should end waits for the programs that use it.
	busyPatience = 10 * time.Second
	// closePatience is how long it then tries to write what programs have left, even if it was asked twice to end.
	closePatience = 30 * time.Second
)

// LongestStop bounds the time from a signal to the end of a mount's process, beyond its stop_delay, while its servers
// answer. An abort may take another busyPatience for mapped pages. Under a limit of its credential a mount takes as long
// as that needs.
const LongestStop = 3*busyPatience + closePatience

// stopDeferring makes closed files and names durable from now on, also for a client that connects later.
func (m *mounting) stopDeferring() {
	m.endsSoon.Store(true)
	if cl := m.client.Load(); cl != nil {
		cl.StopDeferring()
	}
}

// mounted is a file system that this process serves.
type mounted interface {
	Dir() string
	Unmount() error
	Abort() error
}

// stop ends a mount after a signal. signals has the further ones.
func (m *mounting) stop(server mounted, signals <-chan os.Signal) {
	m.stopDeferring()
	if delay := m.Options.StopDelay; delay > 0 {
		m.log.Info("the mount is asked to end, and serves on for its stop_delay", "dir", m.Dir, "delay", delay)
		time.Sleep(delay)
		for len(signals) > 0 { // at a shutdown both systemd and the process that has started the mount send a signal
			<-signals
		}
	}
	go func() {
		<-signals
		close(m.askedTwice)
	}()
	go m.extendStop()
	unmount(server, m.askedTwice, m.log)
}

// unmount ends a mount on a signal. Programs that still use it after a while, or
// at a second signal, get an error: they may be waiting for masters that are away.
func unmount(server mounted, again <-chan struct{}, log *slog.Logger) {
	done := make(chan error, 1)
	go func() {
		err := server.Unmount()
		for begin := time.Now(); errors.Is(err, syscall.EBUSY) && time.Since(begin) < busyPatience; {
			err = server.Unmount() // which waits a little itself
		}
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-again:
		err = errors.New("asked twice to end")
	case <-time.After(2 * busyPatience): // umount(2) itself waits: for data of mapped files
		err = errors.New("the kernel does not unmount")
	}
	if err == nil {
		return
	}
	log.Warn("ending the mount under the programs that use it", "dir", server.Dir(), "err", err)
	if err := server.Abort(); err != nil {
		log.Error("ending the mount by force has failed, so it may serve on until no program or mount namespace has it; "+
			"an ordinary user's mount needs fusectl on /sys/fs/fuse/connections for that", "dir", server.Dir(), "err", err)
	}
}

// extendStop keeps systemd from killing a mount that is still writing at the rate of its limit.
func (m *mounting) extendStop() {
	cl := m.client.Load()
	if cl == nil {
		return
	}
	usual, cancel := context.WithTimeout(context.Background(), LongestStop)
	defer cancel()
	writing, done := cl.OutlastLimits(usual)
	defer done()
	for limited := false; writing.Err() == nil; time.Sleep(busyPatience) {
		if !limited {
			if limited = cl.Limited(); !limited {
				continue
			}
			m.log.Info("the mount ends when it has written what is left, at the rate of its limit", "dir", m.Dir)
		}
		m.askForTime()
	}
}

func (m *mounting) askForTime() {
	if err := daemon.ExtendStop(2 * LongestStop); err != nil {
		m.log.Warn("systemd may kill the mount before it has written everything", "dir", m.Dir, "err", err)
	}
}

// close writes what is left and ends the session. It waits for servers that are away until it is asked twice to end.
func (m *mounting) close() error {
	cl := m.client.Load()
	if cl == nil {
		return nil
	}
	go m.noteMapAll(cl) // the rule may have changed
	m.stopDeferring()   // for the case that this process is killed while it waits
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	go func() {
		m.awaitGivingUp(ctx)
		giveUp()
	}()
	err := cl.Close(ctx)
	if n := cl.LostFiles(); n > 0 {
		err = errors.Join(fmt.Errorf("files that may lack their last writes: %d; the log names them", n), err)
	}
	if err == nil {
		return nil
	}
	m.log.Error("the mount ends without having written all that it had accepted", "err", err)
	return parent.Lost{Err: err}
}

// awaitGivingUp returns when the mount has been asked twice and closePatience has passed, or with ctx. Meanwhile it
// keeps systemd from killing the mount, but it does not hold up a host that shuts down.
func (m *mounting) awaitGivingUp(ctx context.Context) {
	tick := time.NewTicker(closePatience)
	defer tick.Stop()
	var askedTwice <-chan struct{} // nil until closePatience has passed
	for {
		select {
		case <-ctx.Done():
			return
		case <-askedTwice:
			return
		case <-tick.C:
		}
		if askedTwice == nil {
			askedTwice = m.askedTwice
			m.log.Warn("the mount has ended, and waits for servers to take its last writes; see 'varve status', "+
				"or send it SIGTERM twice to give the writes up", "dir", m.Dir, "pid", os.Getpid())
		}
		if os.Getenv("NOTIFY_SOCKET") != "" && !systemd.Stopping() {
			m.askForTime()
		}
	}
}

// ExitStatus is that of a command that has failed. A mount that was ended and has lost writes has one of its own, so
// that systemd can tell it from one that it should start again.
func ExitStatus(err error) int {
	if errors.As(err, &parent.Lost{}) {
		return 3
	}
	return 1
}
