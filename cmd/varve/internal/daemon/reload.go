package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Reload is a request to read the settings again. The daemon calls it once, with the outcome.
type Reload func(refused error)

// reloadDone is the answer to a reload that has succeeded. Any other is the reason of a refusal.
const reloadDone = "done"

func reloadSocket(pid int) *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: fmt.Sprint("@varve-reload-", pid)}
}

// Reloads delivers a request for each SIGHUP and each call of AskReload, until ctx ends.
func Reloads(ctx context.Context) <-chan Reload {
	requests := make(chan Reload)
	deliver := func(r Reload) {
		select {
		case requests <- r:
		case <-ctx.Done():
			r(errors.New("the daemon is stopping"))
		}
	}
	OnHangup(ctx, func() { deliver(func(error) {}) })
	l, err := net.ListenUnix("unix", reloadSocket(os.Getpid()))
	if err != nil {
		return requests // a process of another PID namespace has the name; AskReload says so
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	go func() {
		for ctx.Err() == nil {
			c, err := l.AcceptUnix()
			if err != nil {
				time.Sleep(100 * time.Millisecond) // out of descriptors
				continue
			}
			if p, err := peerOf(c); err != nil || p.Uid != 0 && int(p.Uid) != os.Geteuid() {
				answerReload(c, errors.New("only root and the daemon's user may reload it"))
				continue
			}
			deliver(func(refused error) { answerReload(c, refused) })
		}
	}()
	return requests
}

func answerReload(c net.Conn, refused error) {
	text := reloadDone
	if refused != nil {
		text = "the daemon keeps its settings: " + refused.Error()
	}
	_, _ = c.Write([]byte(text[:min(len(text), 4096)])) // so much never waits for the reader
	_ = c.Close()
}

// AskReload has a daemon read its settings again, as SIGHUP does, and waits for the outcome.
func AskReload(ctx context.Context, pid int) error {
	silent := fmt.Errorf("process %d is no server of this version; restart it, or send it SIGHUP and read its log", pid)
	c, err := net.DialUnix("unix", nil, reloadSocket(pid))
	if err != nil {
		return silent
	}
	defer c.Close()
	if p, err := peerOf(c); err != nil || int(p.Pid) != pid {
		return silent
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	answer, err := io.ReadAll(c)
	switch {
	case err != nil || len(answer) == 0:
		return fmt.Errorf("process %d has not answered; read its log", pid)
	case string(answer) != reloadDone:
		return errors.New(string(answer))
	}
	return nil
}

func peerOf(c *net.UnixConn) (peer *unix.Ucred, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return peer, errors.Join(closed, err)
}
