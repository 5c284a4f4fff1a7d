package logqueue

import (
	"fmt"
	"io"
	"log/slog"
	"log/syslog"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// stderr is the queue of standard error; nil in a process that has not called Logger.
var stderr atomic.Pointer[Queue]

// Logger returns a logger that writes to standard error, as it is at the first call, through the process's queue. It
// also becomes the default of the packages slog and log, which libraries use. Call Flush before the process ends.
func Logger(level slog.Level) *slog.Logger {
	stderr.CompareAndSwap(nil, New(writerTo(os.Stderr, isJournal(os.Stderr))))
	log := slog.New(stderr.Load().Handler(level))
	slog.SetDefault(log)
	slog.SetLogLoggerLevel(slog.LevelWarn)
	return log
}

// Print writes plain text and a line end to standard error: through the queue once Logger has been called, and else
// synchronously.
func Print(level slog.Level, text string) {
	l := Line{Level: level, Text: text + "\n"}
	if q := stderr.Load(); q != nil {
		q.Add(l)
	} else {
		_ = writerTo(os.Stderr, isJournal(os.Stderr))(l) // there is no other place to report the error
	}
}

// Flush flushes the queue of standard error, if there is one.
func Flush(patience time.Duration) {
	if q := stderr.Load(); q != nil {
		q.Flush(patience)
	}
}

// isJournal reports whether systemd has connected a file to its journal: see systemd.exec(5).
func isJournal(f *os.File) bool {
	stream := os.Getenv("JOURNAL_STREAM")
	if stream == "" {
		return false
	}
	link, err := os.Readlink(fmt.Sprint("/proc/self/fd/", f.Fd()))
	if err == nil && !strings.HasPrefix(link, "socket:") {
		return false // the fstat of a log file would wait for its disk
	}
	var st syscall.Stat_t
	return syscall.Fstat(int(f.Fd()), &st) == nil && stream == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}

// Priority is the level as syslog and the journal number it.
func (l Line) Priority() syslog.Priority {
	switch {
	case l.Level >= slog.LevelError:
		return syslog.LOG_ERR
	case l.Level >= slog.LevelWarn:
		return syslog.LOG_WARNING
	case l.Level >= slog.LevelInfo:
		return syslog.LOG_INFO
	}
	return syslog.LOG_DEBUG
}

// writerTo returns a function that writes lines to w. For systemd's journal each line gets a priority prefix, and a
// time only if it is late, since the journal records the time itself.
func writerTo(w io.Writer, journal bool) func(Line) error {
	torn := false // a full disk has taken only a part of the last line
	return func(l Line) error {
		text := l.Text
		if !l.Time.IsZero() && (!journal || time.Since(l.Time) > time.Second) {
			text = l.Time.Format("time=2006-01-02T15:04:05.000Z07:00 ") + text
		}
		if journal {
			prefix := fmt.Sprintf("<%d>", l.Priority())
			text = prefix + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n"+prefix) + "\n"
		}
		if torn {
			text = "\n" + text
		}
		n, err := io.WriteString(w, text)
		if n > 0 {
			torn = text[n-1] != '\n'
		}
		return err
	}
}
