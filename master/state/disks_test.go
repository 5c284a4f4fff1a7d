package state

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// TestDisks: records are added, replaced, and go with their server. Images have them, and are as they were without.
func TestDisks(t *testing.T) {
	s := New(0)
	if r := s.Apply(&Entry{Op: &SetDisk{Disk{Server: 1, ID: 1}}}); r.Code != status.NotFound {
		t.Errorf("of an unknown server: %v", r.Code)
	}
	must(t, s, 0, &ServerSeen{ID: 1})
	must(t, s, 0, &ServerSeen{ID: 2})
	if names, _ := sections(t, s); slices.Contains(names, sectionDisks) {
		t.Errorf("without disks an image has %v", names)
	}
	for _, d := range []Disk{{2, 5, "/c", DiskActive}, {1, 9, "/b", DiskActive}, {1, 7, "/a", DiskAbsent}, {1, 9, "/moved", DiskForgotten}} {
		must(t, s, 0, &SetDisk{d})
	}
	want := []Disk{{1, 7, "/a", DiskAbsent}, {1, 9, "/moved", DiskForgotten}, {2, 5, "/c", DiskActive}}
	if _, again := sections(t, s); !slices.Equal(s.Disks(), want) || !slices.Equal(again.Disks(), want) {
		t.Errorf("%v, from an image %v", s.Disks(), again.Disks())
	}
	v := s.Freeze()
	defer v.Release()
	must(t, s, 0, &ServerForget{ID: 1})
	if !slices.Equal(s.Disks(), want[2:]) || !slices.Equal(v.s.disks, want) {
		t.Errorf("without server 1: %v, in a view from before %v", s.Disks(), v.s.disks)
	}
}

// TestDiskFormat holds the bytes of the op, which are those of a block of the image, and its line.
func TestDiskFormat(t *testing.T) {
	op := &SetDisk{Disk{1, 0xab, "/d", DiskAbsent}}
	if got := hex.EncodeToString(codec.Append(nil, op)); op.Code() != 100 || got != "0100000000000000"+"ab00000000000000"+"020000002f64"+"01" {
		t.Errorf("code %d, bytes %s", op.Code(), got)
	}
	if got := op.String(); got != "DISK(0000000000000001,00000000000000ab,/d,absent)" {
		t.Error(got)
	}
}
