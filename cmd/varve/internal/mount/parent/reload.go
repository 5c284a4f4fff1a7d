package parent

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse"
)

// A parent listens on an abstract socket, so a tool reaches it also if the worker hangs. The name ends at random, so
// that no other user can take it first.
func socketPrefix(connection uint32) string { return fmt.Sprintf("@varve-mount/%d/", connection) }

// request asks for a reload.
type request struct {
	program *os.File
	done    chan error
}

// peer returns the process at the other end, and whether it is of root, or of a user.
func peer(c *net.UnixConn, uid int) (pid int32, trusted bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // trusted tells
			if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid, trusted = cred.Pid, cred.Uid == 0 || int(cred.Uid) == uid
			}
		})
	}
	return pid, trusted
}

// unmounted reports whether the kernel has ended the connection of one of the descriptors. Then another mount may have
// its number, while the worker still writes what is left.
func unmounted(kept []int) bool {
	return slices.ContainsFunc(kept, func(fd int) bool {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd)}}, 0) // it reports only errors
		return n > 0
	})
}

func listen(connection uint32, kept []int, options string) (_ <-chan request, stop func() error, _ error) {
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: socketPrefix(connection) + rand.Text()})
	if err != nil {
		return nil, nil, err
	}
	requests := make(chan request)
	go func() {
		for {
			c, err := l.AcceptUnix()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				time.Sleep(time.Second)
			} else if _, trusted := peer(c, os.Geteuid()); trusted && !unmounted(kept) {
				go serveTool(c, requests, options)
			} else {
				_ = c.Close()
			}
		}
	}()
	return requests, l.Close, nil
}

func serveTool(c *net.UnixConn, requests chan<- request, options string) {
	defer c.Close()
	m, err := receive(c, make([]byte, maxMessage))
	if err == nil && m.Verb == show {
		_ = send(c, Message{Verb: answer, Settings: options}) // the tool may be gone
	}
	if err != nil || m.Verb != reload || len(m.Files) != 1 {
		closeAll(m.Files)
		return
	}
	r := request{os.NewFile(uintptr(m.Files[0]), "program"), make(chan error)}
	requests <- r
	_ = send(c, Message{Verb: answer}.failing(<-r.done)) // the tool may be gone
}

// Reload has a program take over the mount on a directory.
func Reload(ctx context.Context, dir string, program *os.File) error {
	return reach(dir, func(c *net.UnixConn, _ int32) error { return ask(ctx, c, program) })
}

// showPatience is for an answer that waits for nothing, unless the parent is stopped.
const showPatience = 10 * time.Second

// Options returns Config.Options of the mount on a directory.
func Options(dir string) (options string, err error) {
	err = reach(dir, func(c *net.UnixConn, _ int32) error {
		_, _ = c.SetReadDeadline(time.Now().Add(showPatience)), send(c, Message{Verb: show}) // the read tells
		m, err := receive(c, make([]byte, maxMessage))
		if options = m.Settings; err != nil {
			return errHungUp
		}
		return nil
	})
	return options, err
}

// Find returns the process that is the parent of the mount on a directory. It may be stopped.
func Find(dir string) (pid int32, err error) {
	err = reach(dir, func(_ *net.UnixConn, found int32) error {
		pid = found
		return nil
	})
	return pid, err
}

// reach calls use for the parents that have the number of a mount's connection, until one does not hang up.
func reach(dir string, use func(c *net.UnixConn, pid int32) error) error {
	connection, owner, err := fuse.ConnectionAt(dir)
	if err != nil {
		return err
	}
	if uid := os.Geteuid(); uid != 0 && uid != owner {
		return errors.New("only root and the user who has mounted it may do this")
	}
	sockets, err := os.ReadFile("/proc/net/unix")
	for name := range strings.FieldsSeq(string(sockets)) {
		if !strings.HasPrefix(name, socketPrefix(connection)) {
			continue
		}
		if c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Name: name}); err == nil {
			defer c.Close()
			if pid, trusted := peer(c, owner); trusted {
				if err := use(c, pid); err != errHungUp {
					return err
				}
			}
		}
	}
	return cmp.Or(err, errors.New("its process is dead, of version 0.3.0 or earlier, or in another network namespace, or "+
		"serves removed files; unmount it and mount it again"))
}

// ErrInterrupted says that Reload has not waited for the outcome.
var ErrInterrupted = errors.New("interrupted; the reload goes on, and 'varve status' shows its outcome")

// toolPatience outlasts a parent that waits for a hung worker.
const toolPatience = patience + time.Minute

var errHungUp = errors.New("the parent has closed the connection")

func ask(ctx context.Context, c *net.UnixConn, program *os.File) error {
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if err := send(c, Message{Verb: reload, Files: []int{int(program.Fd())}}); errors.Is(err, unix.EPIPE) {
		return errHungUp
	} else if err != nil {
		return err
	}
	_ = c.SetReadDeadline(time.Now().Add(toolPatience)) // the read tells
	switch m, err := receive(c, make([]byte, maxMessage)); {
	case err == nil:
		return m.err()
	case ctx.Err() != nil:
		return ErrInterrupted
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("its parent process has not answered in %v; see with ps(1) whether that is stopped", toolPatience)
	}
	return errHungUp
}
