package parent

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/internal/daemon/procstatus"
)

// watchEvery is how often the parent looks whether a worker was killed. That need not close its socket: a thread may
// wait in the kernel for an answer that only the next worker can give.
const watchEvery = 500 * time.Millisecond

// child is a worker as the parent sees it.
type child struct {
	process  *os.Process
	inProc   int // its number in /proc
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
	c := &child{cmd.Process, procstatus.Number(cmd.Process.Pid), conn, make(chan Message), make(chan error, 1)}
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
			dead = fuse.Ended(c.inProc)
		}
	}
}

// halt kills the worker, and returns when it runs no more code. Its exit takes longer, and may need its successor.
func (c *child) halt() {
	for c.process.Kill() == nil && runs(c.inProc) {
		time.Sleep(time.Millisecond)
	}
	_ = c.conn.Close() // listen may have
	for range c.messages {
	}
}

// runs reports whether a thread of a killed process has neither begun to exit nor sleeps in the kernel. It may be
// reading a request, or answering one.
func runs(pid int) bool {
	const flagsField, exiting = 6, 0x4 // behind the name in proc_pid_stat(5); PF_EXITING
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	return slices.ContainsFunc(threads, func(name string) bool {
		line, _ := os.ReadFile(name)
		fields := strings.Fields(string(line[bytes.LastIndexByte(line, ')')+1:]))
		if len(fields) <= flagsField {
			return false
		}
		flags, _ := strconv.ParseUint(fields[flagsField], 10, 64)
		return fields[0] == "R" && flags&exiting == 0
	})
}

// kill is halt, and returns how the worker has ended.
func (c *child) kill() error {
	c.halt()
	select {
	case err := <-c.exit:
		c.exit <- err
		return fmt.Errorf("%w (%v)", errDied, err)
	case <-time.After(watchEvery):
		return errDied
	}
}
