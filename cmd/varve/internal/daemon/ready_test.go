package daemon

import (
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestNotifySystemd(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	if err := NotifySystemd(); err != nil {
		t.Error("without a service manager: ", err)
	}
	name := filepath.Join(t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	t.Setenv("NOTIFY_SOCKET", name)
	if err := errors.Join(ExtendStop(time.Second), NotifySystemd()); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 100)
	for _, want := range []string{"EXTEND_TIMEOUT_USEC=1000000", "READY=1"} {
		if n, err := l.Read(b); err != nil || string(b[:n]) != want {
			t.Errorf("said %q, %v", b[:n], err)
		}
	}
}
