package watchdog

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// daemon has one part, which the test can block.
type daemon struct {
	*Watchdog
	block             chan struct{}
	excused, starting atomic.Bool
	log               strings.Builder
	calls             []string
}

func newDaemon() *daemon {
	d := &daemon{block: make(chan struct{})}
	d.Watchdog = New(Config{
		Parts: []Part{{"its other part", func() {}}, {"its loop", func() { <-d.block }}},
		Log:   slog.New(slog.NewTextHandler(&d.log, nil)), Excused: d.excused.Load, Futile: d.starting.Load,
		Changed: func(err error) { d.calls = append(d.calls, fmt.Sprint(err)) },
		Stuck:   func(error) { d.calls = append(d.calls, "stuck") },
	})
	return d
}

// run lets the process run for so long.
func (d *daemon) run(t *testing.T, long time.Duration, want string) {
	t.Helper()
	for range long / interval {
		time.Sleep(interval)
		d.step()
		synctest.Wait()
	}
	if got := strings.Join(d.calls, ", "); got != want {
		t.Errorf("calls: %q, want %q", got, want)
	}
	d.calls = nil
}

const stall = "its loop has not answered for over 4s"

func TestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDaemon()
		d.run(t, StallAfter, "")
		d.run(t, interval, stall)
		if !regexp.MustCompile(`msg=stack goroutines=1 calls="watchdog.newDaemon.func\d watchdog_test.go:\d+ < `).MatchString(d.log.String()) {
			t.Errorf("the log lacks the stack:\n%s", &d.log)
		}
		d.run(t, StuckAfter-StallAfter-interval, "")
		if d.run(t, interval, "stuck"); d.Err() == nil {
			t.Error("no error")
		}
		close(d.block)
		if d.run(t, interval, "<nil>"); d.Err() != nil {
			t.Error(d.Err())
		}
	})
}

func TestNoFalseAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDaemon()
		defer close(d.block)
		d.run(t, time.Second, "")
		time.Sleep(time.Hour) // the machine is paused
		d.run(t, time.Second, "")
		d.excused.Store(true)
		d.run(t, 2*StuckAfter, "")
		d.excused.Store(false)
		d.starting.Store(true)
		d.run(t, 2*StuckAfter, stall)
	})
}
