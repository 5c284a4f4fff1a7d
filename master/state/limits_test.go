package state

import (
	"encoding/hex"
	"slices"
	"testing"
)

// An op changes the limits that it names. Images have them, and are as they were without.
func TestSetLimits(t *testing.T) {
	s := New(0)
	must(t, s, 0, &SetLimits{AllLimits, Limits{1, 2, 3, 4, true}})
	must(t, s, 0, &SetLimits{LimitMoveRate | LimitRepairDiskTime, Limits{MoveRate: 5, RepairDiskTime: 6}})
	want := Limits{1, 5, 6, 4, true}
	if _, again := sections(t, s); LimitsOf(s) != want || LimitsOf(again) != want {
		t.Errorf("%+v, from an image %+v", LimitsOf(s), LimitsOf(again))
	}
	must(t, s, 0, &SetLimits{Which: AllLimits})
	if names, again := sections(t, s); LimitsOf(again) != (Limits{}) || slices.Contains(names, tableLimits) {
		t.Errorf("without limits an image has %v, %+v", names, LimitsOf(again))
	}
}

func TestGoldenLimits(t *testing.T) {
	const record = "0100000000000000" + "0200000000000000" + "03" + "04" + "01"
	op := &SetLimits{AllLimits, Limits{1, 2, 3, 4, true}}
	entry := AppendEntry(nil, &Entry{Op: op})
	got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:])
	if got != "8200 1f"+record || op.String() != "LIMITS(0x1f,1,2,3,4,p)" {
		t.Errorf("%s %s", op, got)
	}
	if got := savedBlocks(&State{limits: op.To}, tableLimits); !slices.Equal(got, []string{"limits " + record}) {
		t.Errorf("in an image: %s", got)
	}
}
