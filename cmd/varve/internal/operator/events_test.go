package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

func TestPrintEvents(t *testing.T) {
	at := time.Date(2026, 12, 23, 3, 4, 5, 0, time.Local).UnixNano()
	var out, notes strings.Builder
	p := &eventPrinter{out: &out, notes: &notes}
	if err := p.first(&wire.EventList{Earlier: 7, Events: []wire.Event{
		{Time: at, Kind: wire.EventServerBack, Subject: "192.0.2.7:9422", Host: "store7", Text: "after 2s", Omitted: 12},
		{Time: at, Kind: wire.EventDiskFailed, Subject: "a:/d\n"},
		{Time: at, Kind: wire.EventLimitsChanged, Text: "\x1b[2J", By: "anna@ws1 (192.0.2.1)"},
	}}, false); err != nil {
		t.Fatal(err)
	}
	const want = `TIME                 EVENT              HOST    SUBJECT         DETAILS
2026-12-23 03:04:05  server-back        store7  192.0.2.7:9422  after 2s; flapping, events left out: 12
2026-12-23 03:04:05  disk-failed        -       "a:/d\n"
2026-12-23 03:04:05  limits-changed     -       -               \x1b[2J; by anna@ws1 (192.0.2.1)
`
	if out.String() != want || !strings.Contains(notes.String(), "earlier events: 7") {
		t.Errorf("%s%s", &notes, &out)
	}
}
