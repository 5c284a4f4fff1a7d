package daemon

import (
	"log/slog"
	"net"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestSystemLog(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	q := systemLog("unixgram", name)
	log := slog.New(q.Handler(slog.LevelWarn))
	log.Warn("too early")
	q.Flush(time.Minute)
	conn, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	log.Info("mounted")
	log.Warn("slow", "files", 3)
	b := make([]byte, 1024)
	for _, want := range []string{`^<28>.*: level=WARN msg=slow files=3`, `^<27>.*were dropped.* lines=1 `} {
		if n, _, err := conn.ReadFrom(b); err != nil || !regexp.MustCompile(want).Match(b[:n]) {
			t.Fatalf("%q, not %s; %v", b[:n], want, err)
		}
	}
}
