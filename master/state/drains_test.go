package state

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// TestDrains: records are added, replaced and cancelled, and go with their disk or server. Images have them, and are
// as they were without.
func TestDrains(t *testing.T) {
	s := New(0)
	must(t, s, 0, &ServerSeen{ID: 1})
	must(t, s, 0, &ServerSeen{ID: 2})
	for _, op := range []*SetDrain{{Drain: Drain{Server: 3}}, {Drain: Drain{Server: 1}, Cancel: true}} {
		if r := s.Apply(&Entry{Op: op}); r.Code != status.NotFound {
			t.Errorf("%v: %v", op, r.Code)
		}
	}
	if names, _ := sections(t, s); slices.Contains(names, sectionDrains) {
		t.Errorf("without drains an image has %v", names)
	}
	want := []Drain{
		{Server: 1, By: "ann", Bytes: 5, Since: 6}, {Server: 1, Disk: 7, Marked: true},
		{Server: 2, Ended: 9}, {Server: 2, Disk: 7}, {Server: 2, Disk: 8},
	}
	for _, d := range []Drain{{Server: 2}, want[4], want[1], want[3], want[0], want[2]} {
		must(t, s, 0, &SetDrain{Drain: d})
	}
	if _, again := sections(t, s); !slices.Equal(Drains(s), want) || !slices.Equal(Drains(again), want) {
		t.Errorf("%v, from an image %v", Drains(s), Drains(again))
	}
	v := s.Freeze()
	defer v.Release()
	must(t, s, 0, &SetDisk{Disk{Server: 2, ID: 8, State: DiskAbsent}})
	must(t, s, 0, &SetDisk{Disk{Server: 2, ID: 7, State: DiskForgotten}})
	if left := []Drain{want[0], want[1], want[2], want[4]}; !slices.Equal(Drains(s), left) {
		t.Errorf("with a disk forgotten: %v", Drains(s))
	}
	must(t, s, 0, &ServerForget{ID: 1})
	must(t, s, 0, &SetDrain{Drain: Drain{Server: 2}, Cancel: true})
	if !slices.Equal(Drains(s), want[4:]) || !slices.Equal(Drains(v.s), want) {
		t.Errorf("at the end: %v, in a view from before %v", Drains(s), Drains(v.s))
	}
}

// TestDrainFormat holds the bytes of the op, which but for the last are those of a block of the image, and its line.
func TestDrainFormat(t *testing.T) {
	op := &SetDrain{Drain{1, 0xab, "me", true, 2, 3, 4}, false}
	const want = "0100000000000000" + "ab00000000000000" + "020000006d65" + "01" + "0200000000000000" +
		"0300000000000000" + "0400000000000000" + "00"
	if got := hex.EncodeToString(codec.Append(nil, op)); op.Code() != 160 || got != want {
		t.Errorf("code %d, bytes %s", op.Code(), got)
	}
	if got := op.String(); got != "DRAIN(0000000000000001,00000000000000ab,m,me,2,3,4)" {
		t.Error(got)
	}
}
