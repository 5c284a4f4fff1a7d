package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// Beside full chunkservers there is an empty one: the status does not advise adding it.
func TestFullServersBesideEmptyOne(t *testing.T) {
	in := healthy()
	l := in.Leader
	for i := range l.Servers {
		l.Servers[i].Free, l.Servers[i].Disks[0].State = 0, "full"
	}
	l.Servers = append(l.Servers, wire.ServerStatus{State: "up", Total: 100, Free: 100})
	l.Chunks.UnderGoal, l.Chunks.Matrix[2] = 1, []uint64{0, 1, 9}
	l.Limits, l.Moves = &wire.Limits{Balance: true}, []wire.MoveStatus{
		{Reason: wire.MoveRepair, RepairStatus: wire.RepairStatus{Chunks: 1}},
		{Reason: wire.MoveDrain},
		{Reason: wire.MoveBalance, RepairStatus: wire.RepairStatus{Chunks: 6}},
	}
	want := func(waits, remedy string) {
		t.Helper()
		s := Status(in)
		advice := fmt.Sprint(s.Advice)
		if !strings.Contains(s.Repair.Waits, waits) || !strings.Contains(advice, remedy) ||
			strings.Contains(advice, "Add") {
			t.Errorf("repair waits for %q; %s", s.Repair.Waits, advice)
		}
		if len(s.Moves) != 2 || s.Moves[0].RepairStatus != *s.Repair || s.Moves[1].Reason != wire.MoveBalance {
			t.Errorf("%+v", s.Moves)
		}
	}
	want("makes room", "being moved")
	l.Limits.Balance = false
	want("is paused", "varve limits --balance on")
}

func TestPausedRepair(t *testing.T) {
	in := healthy()
	l := in.Leader
	l.Servers[0].State, l.RepairPause = "down", "no room"
	l.Moves = []wire.MoveStatus{{Reason: wire.MoveRepair, RepairStatus: wire.RepairStatus{Chunks: 1}}}
	s := Status(in)
	said := fmt.Sprint(s.Advice, s.Repair.Waits)
	for _, want := range []string{"no room. It waits for chunkserver " + l.Servers[0].Addr, "--repair-reserve off", "do not fit"} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in %s", want, said)
		}
	}
}
