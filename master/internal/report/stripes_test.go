package report

import (
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestStripeProblems(t *testing.T) {
	for _, c := range []struct {
		stripes          wire.StripeStatus
		safe, kind, says string
	}{
		{wire.StripeStatus{Chunks: 5}, wire.LevelGood, "", ""},
		{wire.StripeStatus{Degraded: 5}, wire.LevelWarning, "stripes-degraded", "no more chunkservers"},
		{wire.StripeStatus{Degraded: 5, Endangered: 2}, wire.LevelRisk, "stripes-degraded", "2 of them cannot lose"},
		{wire.StripeStatus{Lost: 3}, wire.LevelLost, "missing", "3 stripes have too few parts"},
		{wire.StripeStatus{Misplaced: 4}, wire.LevelGood, "misplaced-parts", "4 parts"},
		{wire.StripeStatus{Uneven: 6}, wire.LevelGood, "stripes-uneven", "6 stripes"},
		{wire.StripeStatus{Waiting: 7}, wire.LevelGood, "coding-blocked", "mount old"},
	} {
		in := healthy()
		l := in.Leader
		l.Chunks.Stripes, l.CodingBlocked = &c.stripes, errors.New("mount old")
		l.Chunks.UnderGoal, l.Chunks.Missing, l.Endangered = c.stripes.Degraded, c.stripes.Lost, c.stripes.Endangered
		l.Moves = []wire.MoveStatus{{Reason: wire.MoveRepair, RepairStatus: wire.RepairStatus{Chunks: c.stripes.Degraded}}}
		keep := wire.ClassState{State: wire.StateKeep, Code: "ec(4,2)", Copies: 3}
		l.Classes = []Class{{ClassInfo: wire.ClassInfo{States: []wire.ClassState{keep}}, Coded: 5}}
		s := Status(in)
		var kinds, text string
		for _, p := range s.Advice {
			kinds, text = kinds+p.Kind, text+p.Text+p.Remedy
		}
		if s.Safe != c.safe || kinds != c.kind || !strings.Contains(text, c.says) || s.Classes[0].Code != keep.Code {
			t.Errorf("%+v: %s, with %+v", c, s.Safe, s.Advice)
		}
	}
}

func TestChunksAreCodedInsteadOfRepaired(t *testing.T) {
	in := healthy()
	l := in.Leader
	loseServer(in)
	l.Servers[0].State, l.Chunks.Stripes = "up", &wire.StripeStatus{Waiting: 8, Converting: 2}
	if waits := Status(in).Repair.Waits; !strings.Contains(waits, "erasure-coded") {
		t.Errorf("repair waits: %q", waits)
	}
}

// TestNobodyToBringBack: what is lost through bad blocks is on no chunkserver that is away.
func TestNobodyToBringBack(t *testing.T) {
	for state, away := range map[string]bool{"ok": false, "failed": true, wire.DiskMissing: true} {
		in := healthy()
		in.Leader.Chunks.Missing, in.Leader.Servers[0].Disks[0].State = 1, state
		if p := Status(in).Advice[0]; p.Kind != "missing" || strings.Contains(p.Remedy, "Bring back") != away {
			t.Errorf("with a disk that is %s: %+v", state, p)
		}
	}
}
