package target

import (
	"context"
	"io/fs"
	"strings"
	"testing"

	"github.com/varvefs/varve/admin"
)

// TestEveryPathIsTried: a command goes on after an error, and names each path once, safe for a terminal.
func TestEveryPathIsTried(t *testing.T) {
	t.Chdir(t.TempDir())
	c := Command("look", "look at paths", func(_ context.Context, path string, _ *admin.Target) error {
		t.Errorf("%s is taken for a path of Varve", path)
		return nil
	})
	c.SilenceErrors, c.SilenceUsage = true, true
	c.SetArgs([]string{"gone", "odd\x1b"})
	want := []string{"gone: no such file or directory", `"odd\x1b": no such file or directory`}
	if err := c.ExecuteContext(t.Context()); err == nil || err.Error() != strings.Join(want, "\n") {
		t.Errorf("got %q, want %q", err, want)
	}
}

func TestReason(t *testing.T) {
	err := &fs.PathError{Op: "open", Path: "a", Err: fs.ErrPermission}
	if same, other := Reason(err, "a"), Reason(err, "b"); same != fs.ErrPermission || other != err {
		t.Errorf("for its own path %q, for another %q", same, other)
	}
}
