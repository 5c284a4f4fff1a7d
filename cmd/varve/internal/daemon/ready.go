// Package daemon has what every long-running process of Varve needs: it reports readiness to its parent and to systemd,
// detaches from the terminal, and keeps to its memory limit.
package daemon

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/internal/daemon/logqueue"
)

// ReadyEnv names the pipe on which a child process notifies its parent that it is
// ready ("ready" and what it wants to say) or why it is not ("error").
const ReadyEnv = "VARVE_READY_FD"

// readyPatience is how long the log may take to show what has led up to the report.
const readyPatience = 500 * time.Millisecond

// NotifyParent reports that this process is ready, or err. Without a waiting
// parent it does nothing.
func NotifyParent(text string, err error) {
	fd, convErr := strconv.Atoi(os.Getenv(ReadyEnv))
	if convErr != nil {
		return
	}
	_ = os.Unsetenv(ReadyEnv)
	logqueue.Flush(readyPatience)
	f := os.NewFile(uintptr(fd), "ready")
	if err != nil {
		fmt.Fprintf(f, "error %s\n", strings.ReplaceAll(err.Error(), "\n", "; "))
	} else {
		fmt.Fprintf(f, "ready %s\n", text)
	}
	_ = f.Close()
}

// NotifySystemd reports to the service manager that this process is ready, if it was
// started as a service of Type=notify: see sd_notify(3).
func NotifySystemd() error {
	defer os.Unsetenv("NOTIFY_SOCKET")
	return notifySystemd("READY=1")
}

// ExtendStop asks the service manager not to kill a service that is stopping for so long from now on. From any process
// but the main one that needs NotifyAccess=all.
func ExtendStop(d time.Duration) error {
	return notifySystemd(fmt.Sprint("EXTEND_TIMEOUT_USEC=", d.Microseconds()))
}

// notifyPatience bounds the wait for a service manager whose socket is full.
const notifyPatience = 10 * time.Second

func notifySystemd(text string) error {
	name := os.Getenv("NOTIFY_SOCKET")
	if name == "" {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: name, Net: "unixgram"})
	if err == nil {
		_ = c.SetWriteDeadline(time.Now().Add(notifyPatience))
		_, err = c.Write([]byte(text))
		_ = c.Close()
	}
	if err != nil {
		return fmt.Errorf("tell the service manager: %w", err)
	}
	return nil
}

// Reporting wraps a daemon's command so that a waiting parent learns why it failed, and that it outlives its terminal.
func Reporting(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		OutliveTerminal()
		err := run(c, args)
		if err != nil {
			NotifyParent("", err)
		}
		return err
	}
}

// Start starts cmd with a pipe for NotifyParent and gives the reader of it.
func Start(cmd *exec.Cmd) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	cmd.ExtraFiles = append(cmd.ExtraFiles, w)
	env := cmd.Env
	if env == nil {
		env = os.Environ()
	}
	cmd.Env = append(env, fmt.Sprintf("%s=%d", ReadyEnv, 2+len(cmd.ExtraFiles)))
	if err := cmd.Start(); err != nil {
		_ = r.Close()
		return nil, err
	}
	return r, nil
}

// WaitReady reads what the child reports: its text when it is ready, else an error.
func WaitReady(r io.ReadCloser) (string, error) {
	defer r.Close()
	line, err := bufio.NewReader(r).ReadString('\n')
	if err != nil {
		return "", errors.New("it ended before it was ready")
	}
	kind, text, _ := strings.Cut(strings.TrimSpace(line), " ")
	if kind != "ready" {
		return "", errors.New(text)
	}
	return text, nil
}

// detachEnv is set for a process that is to leave the terminal when it is ready.
const detachEnv = "VARVE_DETACH"

// Detach detaches a process that was started by Background from the terminal, and from the directory it was started
// in. Not before it has mounted: an automounter lets no process at the mount point but the process group that it has
// started for this.
func Detach() {
	if os.Getenv(detachEnv) == "" {
		return
	}
	_ = os.Unsetenv(detachEnv)
	_, _ = syscall.Setsid() // an error: it leads a group of its own already
	_ = os.Chdir("/")
}

// Background starts this very command again, with an added flag that keeps it in the foreground there,
// and waits until it is ready and has left for the background.
func Background(foregroundFlag string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, append(append([]string{}, os.Args[1:]...), foregroundFlag)...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), detachEnv+"=1")
	r, err := Start(cmd)
	if err != nil {
		return err
	}
	_, err = WaitReady(r)
	return err
}
