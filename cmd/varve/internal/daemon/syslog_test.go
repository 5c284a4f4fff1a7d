package daemon

import (
	"log/slog"
	"log/syslog"
	"net"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestSystemLog(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	conn, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	stuck := make(chan struct{})
	s := newSystemLog(func() (*syslog.Writer, error) {
		<-stuck
		return syslog.Dial("unixgram", name, syslog.LOG_DAEMON, "varve")
	})
	defer s.flush()
	defer conn.Close()
	log := slog.New(s.handler())
	log.Info("mounted")
	log.Error("lost", "files", 3)
	for range 2 * syslogQueue {
		log.Warn("slow")
	}
	close(stuck)
	b := make([]byte, 1024)
	for _, want := range []string{`^<27>.*: level=ERROR msg=lost files=3`, `too fast for this log`, `^<28>.*slow`} {
		if n, _, err := conn.ReadFrom(b); err != nil || !regexp.MustCompile(want).Match(b[:n]) {
			t.Fatalf("%q, not %s; %v", b[:n], want, err)
		}
	}
}
