package daemon

import (
	"log/slog"
	"log/syslog"
	"os"

	"github.com/varvefs/varve/internal/daemon/logqueue"
)

// Logger is the log of a long-running process, at the level that cluster.log names. No call of it waits.
func Logger(level string) *slog.Logger {
	var l slog.Level
	_ = l.UnmarshalText([]byte(level)) // else info
	return logqueue.Logger(l)
}

// WithSystemLog returns a logger that also sends warnings and errors to the system's log, with the attribute that names
// the process, if Background has started that: then it has no standard error. Call it before Detach, and flush last.
func WithSystemLog(log *slog.Logger, name slog.Attr) (both *slog.Logger, flush func()) {
	if os.Getenv(detachEnv) == "" {
		return log, func() { logqueue.Flush(logqueue.Patience) }
	}
	q := systemLog("", "") // a queue of its own, since the log file may hang; the system's log may wait for this mount
	both = slog.New(slog.NewMultiHandler(log.Handler(), q.Handler(slog.LevelWarn).WithAttrs([]slog.Attr{name})))
	return both, func() {
		q.Flush(logqueue.Patience)
		logqueue.Flush(logqueue.Patience)
	}
}

// systemLog connects for each line, since the daemon that takes them may start later.
func systemLog(network, addr string) *logqueue.Queue {
	return logqueue.New(func(l logqueue.Line) error {
		w, err := syslog.Dial(network, addr, syslog.LOG_DAEMON|l.Priority(), "varve")
		if err != nil {
			return err
		}
		defer w.Close()
		_, err = w.Write([]byte(l.Text))
		return err
	})
}
