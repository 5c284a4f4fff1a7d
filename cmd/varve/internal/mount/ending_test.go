package mount

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// No time limit gives writes up, only a second signal, and that not before closePatience.
func TestGivingUp(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	for signal, want := range map[time.Duration]time.Duration{time.Second: closePatience, 24 * time.Hour: 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			m := &mounting{job: &job{}, log: slog.New(slog.DiscardHandler), askedTwice: make(chan struct{})}
			begin := time.Now()
			time.AfterFunc(signal, func() { close(m.askedTwice) })
			if m.awaitGivingUp(t.Context()); time.Since(begin) != want {
				t.Errorf("with a signal after %v it gives up after %v", signal, time.Since(begin))
			}
		})
	}
}
