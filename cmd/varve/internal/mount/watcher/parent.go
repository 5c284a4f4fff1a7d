package watcher

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/systemd"
)

// scopePrefix begins the names of the watchers' units.
const scopePrefix = "varve-shutdown-"

// The watcher's standard output has a line for each parent.Stage, or errors. Its standard input has the line saysSynced
// after the last, and ends with the parent: after saysEnded, if the mount has ended in order.
const (
	saysSynced = "synced"
	saysEnded  = "ended"
)

// Watch is the parent's side of the watcher of one mount.
type Watch struct {
	log      *slog.Logger
	shutdown chan<- parent.Stage

	mu    sync.Mutex
	input io.Writer // of the latest watcher
	ended bool
}

// New makes a Watch that sends the stages of the host's shutdown, three at most.
func New(log *slog.Logger, shutdown chan<- parent.Stage) *Watch {
	return &Watch{log: log, shutdown: shutdown, input: io.Discard}
}

// Start keeps a watcher running for the mount on dir, a path without links. Only root can make a scope that the network
// waits for; the programs of other users are stopped before the network anyway.
func (w *Watch) Start(dir string) {
	if os.Geteuid() == 0 && systemd.Manages() {
		go w.keepRunning(dir)
	}
}

// Synced says that all writes are durable.
func (w *Watch) Synced() { w.say(saysSynced, false) }

// End says that the mount has ended, and is not to be started again. It does nothing after Crashed.
func (w *Watch) End() { w.say(saysEnded, true) }

// Crashed says that the mount has ended by a fault.
func (w *Watch) Crashed() { w.say("", true) }

func (w *Watch) say(line string, last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ended {
		w.ended = last
		_, _ = fmt.Fprintln(w.input, line) // the watcher may be gone
	}
}

func (w *Watch) keepRunning(dir string) {
	for pause := time.Second; ; pause = min(2*pause, time.Hour) {
		begin := time.Now()
		output, err := w.runOnce(dir)
		if systemd.Stopping() { // then no scope can be made
			w.shutdown <- parent.Quiet // nothing waits for other units any more
			return
		}
		w.mu.Lock()
		ended := w.ended
		w.mu.Unlock()
		if ended {
			return
		}
		if time.Since(begin) > time.Minute {
			pause = time.Second
		}
		w.log.Warn("the watcher for the host's shutdown has ended; until it is back, a shutdown can lose closed files",
			"retry", pause, "output", output, "err", err)
		time.Sleep(pause)
	}
}

// runOnce returns at the end of a watcher.
func (w *Watch) runOnce(dir string) (output string, _ error) {
	unit := systemd.OwnUnit()
	point, _ := systemd.Run("systemd-escape", "--path", "--suffix=mount", dir) // a path that is too long has no unit
	cmd := systemd.Command(context.Background(), "systemd-run", scopeArgs(os.Getpid(), dir, unit, point)...)
	cmd.Env = append(cmd.Env, dirEnv+"="+dir, unitEnv+"="+unit)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is for the mount
	lines, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	w.mu.Lock()
	input, err := cmd.StdinPipe()
	if err == nil && !w.ended {
		w.input, err = input, cmd.Start()
	}
	w.mu.Unlock()
	if cmd.Process == nil {
		return "", err
	}
	for line := bufio.NewScanner(lines); line.Scan(); {
		if stage := parent.Stage(line.Text()); stage == parent.Begun || stage == parent.Quiet {
			w.shutdown <- stage
		} else {
			output = line.Text()
		}
	}
	return output, cmd.Wait()
}

// scopeArgs are the arguments of systemd-run for the watcher of a parent, whose program it runs.
func scopeArgs(pid int, dir string, after ...string) []string {
	args := []string{
		"--scope", "--quiet", "--collect", fmt.Sprint("--unit=", scopePrefix, pid),
		"--description=Varve's watcher for the shutdown of " + strconv.QuoteToASCII(dir),
		// Each unit for which the watcher waits has a limit of its own.
		"--property=TimeoutStopSec=30min",
		"--property=After=network.target network-online.target",
		"--property=After=varve-master.service varve-metalogger.service varve-chunkd.service",
	}
	for _, unit := range after {
		if unit == "" {
			continue
		}
		args = append(args, "--property=After="+unit)
		if strings.Contains(unit, `\`) { // some versions take one level of backslashes away
			args = append(args, "--property=After="+strings.ReplaceAll(unit, `\`, `\\`))
		}
	}
	return append(args, fmt.Sprintf("/proc/%d/exe", pid))
}
