package output

import (
	"errors"
	"fmt"
	"testing"

	"github.com/varvefs/varve/status"
)

func TestMessageEndsWithTheRemedy(t *testing.T) {
	err := errors.Join(
		fmt.Errorf("a: %w", status.Busy),
		fmt.Errorf("b: %w", status.Errorf(status.Busy, "it is connected; stop it")),
		status.Errorf(status.ReadOnly, "it is away; start it"),
		status.Errorf(status.NotDir, "c"))
	const want = "a: in use\nb: it is connected; stop it\nit is away; start it\nc: not a directory"
	if got := Message(err); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
