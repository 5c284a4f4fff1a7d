package parent

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse"
)

// watchEvery is how often the parent looks whether a worker was killed. That need not close its socket: a thread may
// wait in the kernel for an answer that only the next worker can give.
const watchEvery = 500 * time.Millisecond

// child is a worker as the parent sees it.
type child struct {
	process  *os.Process
	conn     *net.UnixConn
	messages chan Message // closed when it is dead
	exit     chan error
}

// start runs a program as a worker, under the parent's command line. It dies with the calling thread.
func start(program *os.File, env []string) (*child, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "worker")
	defer theirs.Close()
	conn, err := connOf(pair[0])
	if err != nil {
		return nil, err
	}
	cmd := &exec.Cmd{
		Path: fmt.Sprint("/proc/self/fd/", programFD), Args: os.Args, Env: append([]string{workerEnv + "=1"}, env...),
		Stderr: os.Stderr, ExtraFiles: []*os.File{theirs, program}, SysProcAttr: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("the program cannot be run: %w", errors.Unwrap(err)), conn.Close())
	}
	c := &child{cmd.Process, conn, make(chan Message), make(chan error, 1)}
	go func() { c.exit <- cmd.Wait() }()
	go c.listen()
	return c, nil
}

func (c *child) listen() {
	defer close(c.messages)
	defer c.conn.Close()
	buf := make([]byte, maxMessage)
	for dead := false; ; {
		_ = c.conn.SetReadDeadline(time.Now().Add(watchEvery)) // the read tells
		switch m, err := receive(c.conn, buf); {
		case err == nil:
			c.messages <- m
		case errors.Is(err, unix.ECONNRESET): // it has left an order unread; its last words follow
		case dead || !errors.Is(err, os.ErrDeadlineExceeded):
			return
		default:
			dead = fuse.Ended(c.process.Pid)
		}
	}
}

// kill returns how the worker has ended, when it runs no more code.
func (c *child) kill() error {
	_ = c.process.Kill() // it may have ended
	for range c.messages {
	}
	select {
	case err := <-c.exit:
		c.exit <- err
		return fmt.Errorf("%w (%v)", errDied, err)
	case <-time.After(watchEvery):
		return errDied
	}
}
