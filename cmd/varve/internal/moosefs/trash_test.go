package moosefs

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// TestTopLevel: like ls, a list without options has what lies directly in a directory.
func TestTopLevel(t *testing.T) {
	list := []wire.TrashEntry{
		{Ino: 1, Path: "proj/a.c", Kind: "file", Size: 1, Removed: 5},
		{Ino: 2, Path: "proj/sub/b.c", Kind: "file", Size: 2, Removed: 9},
		{Ino: 3, Path: "proj/sub/deep/c.c", Kind: "file", Size: 3, Removed: 7},
	}
	got := topLevel(list, "proj")
	want := []wire.TrashEntry{list[0], {Path: "proj/sub", Kind: "directory", Size: 5, Removed: 9}}
	if !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestOneOfSame(t *testing.T) {
	list := []wire.TrashEntry{
		{Ino: 1, Path: "d/main (1).c", Was: "main.c", Removed: 5}, {Ino: 2, Path: "d/main.c", Removed: 9}, {Ino: 3, Path: "d/other", Removed: 1},
	}
	for which, want := range map[string][]uint64{"A": {1, 2, 3}, "e": {1, 3}, "L": {2, 3}, "N": {3}} {
		var got []uint64
		for _, e := range oneOfSame(slices.Clone(list), which) {
			got = append(got, e.Ino)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", which, got, want)
		}
	}
}

func TestReadInodes(t *testing.T) {
	if got, err := readInodes(strings.NewReader("2\n7\n4294967297\n")); err != nil || !slices.Equal(got, []uint64{7, 4294967297}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, text := range []string{"", "2\n7\n", "1\nx\n"} {
		if got, err := readInodes(strings.NewReader(text)); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}
