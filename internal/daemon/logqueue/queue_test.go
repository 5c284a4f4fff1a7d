package logqueue

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		open, write := make(chan struct{}), writerTo(&got, true)
		q := New(func(l Line) error { <-open; return write(l) })
		log, begin := slog.New(q.Handler(slog.LevelInfo)), time.Now()
		const each = 4000
		long := strings.Repeat("x", 1000)
		for _, level := range []slog.Level{slog.LevelInfo, slog.LevelWarn} {
			for range each {
				log.Log(t.Context(), level, long)
			}
		}
		log.Error("last")
		q.Flush(Patience)
		q.Flush(Patience)
		if waited := time.Since(begin); waited != Patience {
			t.Errorf("logging and two flushes took %v", waited)
		}
		close(open)
		synctest.Wait()
		text := got.String()
		infos, warnings := strings.Count(text, "<6>time="), strings.Count(text, "<4>time=")
		want := fmt.Sprintf(`level=ERROR msg=last\n<3>level=ERROR msg="lines were dropped.* lines=%d "warnings and errors"=%d\n$`,
			2*each-infos-warnings, each-warnings)
		if infos < 1000 || warnings < 1000 || len(text) > 3*room || !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("%d and %d lines in %d bytes, which end with %q", infos, warnings, len(text), text[len(text)-300:])
		}
	})
}

// disk takes so many bytes.
type disk struct {
	text string
	room int
}

func (d *disk) Write(b []byte) (n int, err error) {
	if n = min(len(b), d.room); n < len(b) {
		err = syscall.ENOSPC
	}
	d.text, d.room = d.text+string(b[:n]), d.room-n
	return n, err
}

func TestFullDisk(t *testing.T) {
	d := &disk{room: 7}
	q := New(writerTo(d, false))
	log := slog.New(q.Handler(slog.LevelInfo))
	log.Info("torn")
	log.Warn("lost")
	q.Flush(time.Minute)
	d.room = 1000
	log.Info("whole", "n", 1)
	q.Flush(time.Minute)
	const want = `^time=\d\d\ntime=\S+ level=INFO msg=whole n=1\ntime=\S+ level=ERROR .* lines=2 "warnings and errors"=1\n$`
	if !regexp.MustCompile(want).MatchString(d.text) {
		t.Errorf("%q", d.text)
	}
}

func TestJournal(t *testing.T) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	var st syscall.Stat_t
	if err = errors.Join(err, syscall.Fstat(pair[0], &st)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", st.Dev, st.Ino))
	journal, other := os.NewFile(uintptr(pair[0]), ""), os.NewFile(uintptr(pair[1]), "")
	defer journal.Close()
	defer other.Close()
	if !isJournal(journal) || isJournal(other) {
		t.Error("the journal is not told from another socket")
	}
	synctest.Test(t, func(t *testing.T) {
		var got strings.Builder
		q := New(writerTo(&got, true))
		slog.New(q.Handler(slog.LevelDebug)).Debug("a")
		q.Add(Line{Level: slog.LevelError, Text: "varve: b\nc\n"})
		if q.Flush(Patience); got.String() != "<7>level=DEBUG msg=a\n<3>varve: b\n<3>c\n" {
			t.Errorf("%q", got.String())
		}
	})
}
