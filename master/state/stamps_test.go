package state

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
)

// TestStamps: they only rise. Images have them, and are as they were without.
func TestStamps(t *testing.T) {
	s := New(0)
	if names, _ := sections(t, s); slices.Contains(names, sectionStamps) {
		t.Errorf("without stamps an image has %v", names)
	}
	op := &StampDisks{[]DiskStamp{{0xab, 7}, {2, 1}}}
	must(t, s, 0, op)
	v := s.Freeze()
	defer v.Release()
	must(t, s, 0, &StampDisks{[]DiskStamp{{0xab, 6}, {2, 3}}})
	if _, again := sections(t, s); StampOf(again, 0xab) != 7 || StampOf(again, 2) != 3 || StampOf(v.s, 2) != 1 {
		t.Errorf("%v from an image, %v in a view from before", again.stamps, v.s.stamps)
	}
	const stored = "\x02\x00\x00\x00" + "\xab\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00" +
		"\x02\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00"
	if got := codec.Append(nil, op); string(got) != stored || op.String() != "STAMPS(00000000000000ab:7,0000000000000002:1)" {
		t.Errorf("%v is %x", op, got)
	}
}
