package supervisor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/conf"
)

// TestFirstStartDecides: each child gets a pipe of its own for its readiness, and only the first one's report counts.
func TestFirstStartDecides(t *testing.T) {
	t.Setenv(daemon.ReadyEnv, "inherited")
	s := &launcher{f: conf.Default(), ready: make(chan error, 2)}
	s.f.Master.User = ""
	for _, report := range []string{"error no key", "error no disk"} {
		cmd, err := s.command()
		if err != nil {
			t.Fatal(err)
		}
		env := slices.DeleteFunc(cmd.Env, func(e string) bool { return !strings.HasPrefix(e, daemon.ReadyEnv+"=") })
		if !slices.Equal(env, []string{daemon.ReadyEnv + "=3"}) {
			t.Errorf("the child gets %v", env)
		}
		fmt.Fprintln(cmd.ExtraFiles[0], report)
		s.started(0)
	}
	if err := <-s.ready; err == nil || err.Error() != "no key" || len(s.ready) > 0 {
		t.Errorf("got %v, and %d more", err, len(s.ready))
	}
}
