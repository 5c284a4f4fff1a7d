package events

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// OfChecks makes the event for the health checks of a daemon. A Recorder logs it when other checks fail than before.
func OfChecks(daemon string, failures []checks.Failure) wire.Event {
	if len(failures) == 0 {
		return wire.Event{Kind: wire.EventCheckPassed, Subject: daemon}
	}
	var kinds, texts []string
	for _, f := range failures {
		if text, _ := f.Explain(); !slices.Contains(kinds, string(f.Kind)) {
			kinds, texts = append(kinds, string(f.Kind)), append(texts, "it "+text)
		}
	}
	return wire.Event{
		Kind: wire.EventCheckFailed, Subject: daemon, Text: strings.Join(kinds, ", ") + ": " + strings.Join(texts, "; "),
	}
}

// failingChecks is the part of such an event's text that names the checks.
func failingChecks(text string) string {
	kinds, _, _ := strings.Cut(text, ":")
	return kinds
}
