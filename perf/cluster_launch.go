package perf

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Launch says how LaunchCluster reaches the hosts.
type Launch struct {
	Hosts    []string
	Shell    []string // such as ssh with its options; the host and a command line follow
	Command  []string // that runs Cluster on a host, and prints the report as JSON
	Progress func(string)
	Wait     time.Duration // for a host to join; 0: a minute
}

// hangUpPatience is how long a host may take to clean up.
const hangUpPatience = 2 * time.Minute

// LaunchCluster runs Cluster on all hosts. The first one makes the run's directory before the others start, so one that
// lacks it fails at once. A host ends when its standard input does.
func LaunchCluster(parent context.Context, l Launch) (*Report, error) {
	ctx, fail := context.WithCancelCause(parent)
	defer fail(nil)
	var report bytes.Buffer
	var hosts sync.WaitGroup
	run, ready := "-"+rand.Text()[:8], make(chan struct{})
	joined := sync.OnceFunc(func() { close(ready) })
	for rank, host := range l.Hosts {
		out, heard := new(bytes.Buffer), func(string) {}
		if rank == 0 {
			out, heard = &report, func(line string) {
				if l.Progress(line); strings.Contains(line, " is host 1 of ") {
					joined()
				}
			}
		}
		hosts.Go(func() {
			args := []string{"--run=" + run, "--rank=" + strconv.Itoa(rank), "--name=" + host}
			if err := l.run(ctx, host, args, out, heard); err != nil {
				fail(fmt.Errorf("%s: %w", host, err))
			} else if out.Len() == 0 {
				fail(fmt.Errorf("%s: the command has ended without a report; is %s the program varve there?", host, l.Command[0]))
			}
		})
		select {
		case <-ready:
		case <-ctx.Done():
		}
	}
	hosts.Wait()
	if parent.Err() != nil {
		return nil, errors.New("interrupted")
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	r := new(Report)
	if err := json.Unmarshal(report.Bytes(), r); err != nil {
		return nil, fmt.Errorf("%s has sent no report; does its login print something? %w", l.Hosts[0], err)
	}
	return r, nil
}

// run runs the command on one host. Its error is the last line that the host or the shell has printed.
func (l *Launch) run(ctx context.Context, host string, more []string, out io.Writer, heard func(string)) error {
	var line []string
	for _, arg := range slices.Concat(l.Command, more) {
		line = append(line, "'"+strings.ReplaceAll(arg, "'", `'\''`)+"'")
	}
	c := exec.CommandContext(ctx, l.Shell[0], slices.Concat(l.Shell[1:], []string{host, strings.Join(line, " ")})...)
	// Without a terminal it outlives Ctrl-C, so that the host can clean up, and ssh fails where it would ask a question.
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, errIn := c.StdinPipe()
	said, errOut := c.StderrPipe()
	c.Stdout, c.WaitDelay, c.Cancel = out, hangUpPatience, func() error { return in.Close() }
	if err := cmp.Or(errIn, errOut, c.Start()); err != nil {
		return err
	}
	last, wait := "", cmp.Or(l.Wait, time.Minute)
	var late atomic.Bool
	joining := time.AfterFunc(wait, func() {
		late.Store(true)
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL) // it may have ended
	})
	for lines := bufio.NewScanner(said); lines.Scan(); {
		if last = lines.Text(); !strings.HasPrefix(last, "varve: ") {
			heard(last)
		}
		if strings.Contains(last, " is host ") {
			joining.Stop()
		}
	}
	err := c.Wait()
	switch joining.Stop(); {
	case late.Load():
		return fmt.Errorf("it has not joined within %v: check that '%s %s true' asks no question, and that its mount answers",
			wait, strings.Join(l.Shell, " "), host)
	case err != nil && strings.HasPrefix(last, "Host key verification failed"):
		return fmt.Errorf("its host key is unknown or has changed: run 'ssh %s' once, and check the key", host)
	}
	if err != nil && last != "" && !strings.HasPrefix(last, "round ") && !strings.Contains(last, " is host ") {
		return errors.New(strings.TrimPrefix(last, "varve: "))
	}
	return err
}
