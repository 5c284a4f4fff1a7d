package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// TestSetBackDisk: it is named once, for a day, and before the chunks that are missing for it.
func TestSetBackDisk(t *testing.T) {
	in := healthy()
	e := state.Event{Time: in.Now, Kind: string(wire.EventDiskSetBack), Subject: "a:9422:/d", ID: "1"}
	in.Leader.Events, in.Leader.Chunks.Missing = state.EventLog{e, e}, 1
	if a := Status(in).Advice; len(a) != 2 || a[0].Kind != "disk-set-back" || !strings.Contains(a[0].Text, e.Subject) {
		t.Errorf("%+v", a)
	}
	in.Leader.Events[0].Time -= 2 * setBackShown
	in.Leader.Events, in.Leader.Chunks.Missing = in.Leader.Events[:1], 0
	if a := Status(in).Advice; len(a) > 0 {
		t.Errorf("two days later: %+v", a)
	}
}

// TestLostSSDIsBlamedOnlyIfItMayHaveCostWrites: chunks may be missing for another reason.
func TestLostSSDIsBlamedOnlyIfItMayHaveCostWrites(t *testing.T) {
	for text, want := range map[string]string{wire.OtherCopiesHaveIt: "missing", "": "ssd-lost"} {
		in := healthy()
		in.Leader.Events = state.EventLog{{Time: in.Now, Kind: string(wire.EventServerSSDLost), Subject: "a:9422", ID: "1", Text: text}}
		in.Leader.Chunks.Missing = 1
		a := Status(in).Advice
		if len(a) != 2 || a[0].Kind != want || (a[1].Level == wire.LevelNote) != (want == "missing") {
			t.Errorf("after %q: %+v", text, a)
		}
	}
}
