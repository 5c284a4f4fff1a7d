package daemon

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"log/syslog"
	"os"
	"sync/atomic"
	"time"
)

const (
	syslogQueue    = 4096            // lines that wait for the system's log; further ones are only counted
	syslogPatience = 2 * time.Second // for them at the end of the process
)

// WithSystemLog returns a logger that also sends warnings and errors to the system's log, with the attribute that names
// the process, if Background has started that: then it has no standard error. Call it before Detach, and flush last.
func WithSystemLog(log *slog.Logger, name slog.Attr) (both *slog.Logger, flush func()) {
	if os.Getenv(detachEnv) == "" {
		return log, func() {}
	}
	s := newSystemLog(func() (*syslog.Writer, error) { return syslog.New(syslog.LOG_DAEMON, "varve") })
	return slog.New(slog.NewMultiHandler(log.Handler(), s.handler().WithAttrs([]slog.Attr{name}))), s.flush
}

// systemLog sends lines from a goroutine of its own: the daemon that takes them may be waiting for this very mount.
type systemLog struct {
	lines   chan []byte // nil ends the goroutine
	dropped atomic.Int64
	ended   chan struct{}
}

func newSystemLog(dial func() (*syslog.Writer, error)) *systemLog {
	s := &systemLog{lines: make(chan []byte, syslogQueue), ended: make(chan struct{})}
	go func() {
		defer close(s.ended)
		for line := <-s.lines; line != nil; line = <-s.lines {
			if w, err := dial(); err == nil { // each time, since that daemon may start later
				s.send(w, line)
				_ = w.Close()
			}
		}
	}()
	return s
}

// send ignores errors, which it could report nowhere.
func (s *systemLog) send(w *syslog.Writer, line []byte) {
	if bytes.HasPrefix(line, []byte("level=ERROR")) {
		_ = w.Err(string(line))
	} else {
		_ = w.Warning(string(line))
	}
	if n := s.dropped.Swap(0); n > 0 {
		_ = w.Err(fmt.Sprintf("warnings and errors that came too fast for this log: %d", n))
	}
}

func (s *systemLog) handler() slog.Handler {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: withoutTime})
}

// Write queues one line.
func (s *systemLog) Write(line []byte) (int, error) {
	select {
	case s.lines <- bytes.Clone(line):
	default:
		s.dropped.Add(1)
	}
	return len(line), nil
}

func (s *systemLog) flush() {
	ctx, cancel := context.WithTimeout(context.Background(), syslogPatience)
	defer cancel()
	select {
	case s.lines <- nil:
	case <-ctx.Done():
	}
	select {
	case <-s.ended:
	case <-ctx.Done():
	}
}
