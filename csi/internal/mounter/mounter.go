// Package mounter starts the processes of mounts in a container of its own, so that they outlive that of the node's
// driver. They end with the mounter, which is therefore seldom replaced, and knows nothing of Varve: even the program
// comes from the caller. All later versions must speak its protocol.
//
// A request is one packet: a Command in JSON, with three descriptors.
//
//	program   is run
//	ready     is descriptor 3 of the process; if that cannot start, the mounter writes "error WHY\n" to it
//	lock      stays open until the process has ended
//
// One goroutine owns each process. Only the mounter's user can reach the socket.
package mounter

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/internal/json"
)

// Command is a process to start.
type Command struct {
	Label string   `json:"label"` // before each line of its log
	Args  []string `json:"args"`
	Env   []string `json:"env"`
}

func address(state string) *net.UnixAddr {
	return &net.UnixAddr{Name: filepath.Join(state, "mounter", "socket")}
}

// Start sends a request to the mounter of a state directory.
func Start(state string, c Command, program, ready, lock *os.File) error {
	conn, err := net.DialUnix("unixpacket", nil, address(state))
	if err != nil {
		return fmt.Errorf("the pod varve-mounter must run on this node: %w", err)
	}
	defer conn.Close()
	text, err := json.Marshal(c)
	if err == nil {
		_, _, err = conn.WriteMsgUnix(text, syscall.UnixRights(int(program.Fd()), int(ready.Fd()), int(lock.Fd())), nil)
	}
	return err
}

// Serve takes requests until ctx ends. Then it asks the processes to end, and waits for them.
func Serve(ctx context.Context, state string, log *slog.Logger) error {
	dir := filepath.Dir(address(state).Name)
	link := filepath.Join(dir, "varve") // gives the processes their name
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o700), os.Symlink("/proc/self/fd/4", link)); err != nil {
		return err
	}
	l, err := net.ListenUnix("unixpacket", address(state))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	log.Info("serving", "socket", l.Addr())
	var all sync.WaitGroup
	defer all.Wait()
	for {
		switch conn, err := l.AcceptUnix(); {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // no reason to end the mounts
			log.Error("no request is accepted", "err", err)
			time.Sleep(time.Second)
		default:
			all.Go(func() { serve(ctx, conn, link, log) })
		}
	}
}

func serve(ctx context.Context, conn *net.UnixConn, link string, log *slog.Logger) {
	c, files, err := receive(conn)
	for _, f := range files {
		defer f.Close()
	}
	if err != nil || len(files) != 3 {
		log.Warn("a request is incomplete", "descriptors", len(files), "err", err)
		return
	}
	program, ready := files[0], files[1]
	runtime.LockOSThread() // Pdeathsig comes when the thread ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, link, c.Args...)
	cmd.Env, cmd.ExtraFiles = c.Env, []*os.File{ready, program}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := startLabelled(cmd, c.Label); err != nil {
		fmt.Fprintf(ready, "error %v\n", err)
		return
	}
	_, _ = ready.Close(), program.Close()
	log.Info("a mount has ended", "volume", c.Label, "err", cmd.Wait())
}

func receive(conn *net.UnixConn) (c Command, files []*os.File, err error) {
	defer conn.Close()
	text, control := make([]byte, 64<<10), make([]byte, syscall.CmsgSpace(3*4))
	n, controlLen, _, _, err := conn.ReadMsgUnix(text, control)
	if err != nil {
		return c, nil, err
	}
	parts, err := syscall.ParseSocketControlMessage(control[:controlLen])
	for i := range parts {
		fds, _ := syscall.ParseUnixRights(&parts[i]) // there are no other parts
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "request"))
		}
	}
	err = cmp.Or(err, json.Unmarshal(text[:n], &c))
	return c, files, err
}

// startLabelled copies the log through a pipe for which Wait does not wait: a killed worker may keep it open.
func startLabelled(cmd *exec.Cmd, label string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer w.Close()
	go copyLines(r, label)
	cmd.Stderr = w
	return cmd.Start()
}

func copyLines(r io.ReadCloser, label string) {
	defer r.Close()
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		fmt.Fprintf(os.Stderr, "volume=%s %s", label, line)
	}
}
