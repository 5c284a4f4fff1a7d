package mount

import (
	"log/slog"
	"testing"
)

func TestNoStateBelowAMountPoint(t *testing.T) {
	for unmounted, want := range map[string]string{"": "/srv/state", "/srv": ""} {
		if got := mountedState("/srv/state", func(string) string { return unmounted }, slog.New(slog.DiscardHandler)); got != want {
			t.Errorf("while %q is not mounted the state is in %q", unmounted, got)
		}
	}
}
