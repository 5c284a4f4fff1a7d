// Package logqueue is the log of a long-running process. A line waits in a bounded queue for a goroutine that writes it,
// so no caller waits for a full pipe, a stuck journal or a hung disk. What does not fit is counted and reported later.
//
// The daemons, the mount and the CSI driver call it. Queue.mu guards a queue, and is never held while a line is written.
package logqueue

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	// room is the queue's limit in bytes for lines below the level of warnings. Warnings have twice that, errors three
	// times.
	room = 1 << 20
	// Patience is how long a process waits for its log when it ends.
	Patience = 2 * time.Second
	// reportEvery is the least time between two reports of dropped lines while the queue stays busy.
	reportEvery = 10 * time.Second
)

// Line is one message.
type Line struct {
	Time  time.Time // zero: the line is printed without a time
	Level slog.Level
	Text  string // without the time, with its line end
}

// Queue passes lines to a destination, in their order.
type Queue struct {
	write func(Line) error

	mu        sync.Mutex
	lines     []Line
	bytes     int
	dropped   int           // since the last report
	important int           // warnings and errors among the dropped lines
	idle      chan struct{} // closed when the goroutine has written all; nil: none runs
	writing   time.Time     // when the goroutine began to write the current line
}

// New makes a queue for a destination, which may block or fail.
func New(write func(Line) error) *Queue { return &Queue{write: write} }

// Handler formats records of this level and above as slog's text handler does, and queues them.
func (q *Queue) Handler(level slog.Level) slog.Handler {
	return slog.NewTextHandler(records{q}, &slog.HandlerOptions{Level: level})
}

// records takes the output of a text handler, which writes "time=T level=L msg=..." in one call.
type records struct{ q *Queue }

func (r records) Write(b []byte) (int, error) {
	l := Line{Time: time.Now(), Text: string(b)}
	if strings.HasPrefix(l.Text, "time=") {
		_, l.Text, _ = strings.Cut(l.Text, " ")
	}
	level, _, _ := strings.Cut(strings.TrimPrefix(l.Text, "level="), " ")
	_ = l.Level.UnmarshalText([]byte(level)) // the handler has written a valid level
	r.q.Add(l)
	return len(b), nil
}

// Add queues a line, or drops it. It never waits.
func (q *Queue) Add(l Line) {
	limit := room
	if l.Level >= slog.LevelError {
		limit = 3 * room
	} else if l.Level >= slog.LevelWarn {
		limit = 2 * room
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= limit {
		q.drop(l)
		return
	}
	q.lines, q.bytes = append(q.lines, l), q.bytes+len(l.Text)
	if q.idle == nil {
		q.idle, q.writing = make(chan struct{}), time.Now()
		go q.drain()
	}
}

func (q *Queue) drop(l Line) {
	q.dropped++
	if l.Level >= slog.LevelWarn {
		q.important++
	}
}

// drain writes until the queue is empty.
func (q *Queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for reported := time.Now(); len(q.lines) > 0; {
		l := q.lines[0]
		q.lines[0] = Line{}
		q.lines, q.bytes = q.lines[1:], q.bytes-len(l.Text)
		if !q.send(l) {
			q.drop(l)
		} else if q.dropped > 0 && (len(q.lines) == 0 || time.Since(reported) > reportEvery) {
			q.report()
			reported = time.Now()
		}
	}
	close(q.idle)
	q.idle = nil
}

// send writes one line, and reports whether that has succeeded. It releases mu meanwhile.
func (q *Queue) send(l Line) (ok bool) {
	q.writing = time.Now()
	q.mu.Unlock()
	defer q.mu.Lock()
	return q.write(l) == nil
}

func (q *Queue) report() {
	dropped, important := q.dropped, q.important
	text := fmt.Sprintf("level=ERROR msg=%q lines=%d \"warnings and errors\"=%d\n",
		"lines were dropped because the log was blocked, full or too slow; check what reads or stores it", dropped, important)
	if q.send(Line{Time: time.Now(), Level: slog.LevelError, Text: text}) {
		q.dropped, q.important = q.dropped-dropped, q.important-important
	}
}

// Flush waits until the queue is empty, for at most patience. The time for which the destination has already been
// blocked counts against patience.
func (q *Queue) Flush(patience time.Duration) {
	q.mu.Lock()
	idle, blocked := q.idle, time.Since(q.writing)
	q.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(patience - blocked):
	}
}
