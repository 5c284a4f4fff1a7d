package inode

import (
	"slices"
	"testing"
)

func TestFilter(t *testing.T) {
	const n = 60_000
	f := NewFilter(n)
	for ino := range Ino(n) {
		f.Add(ino)
	}
	others := 0
	for ino := range Ino(n) {
		if !f.Has(ino) || !FullFilter().Has(ino) || Filter(nil).Has(ino) {
			t.Fatalf("inode %d", ino)
		}
		if f.Has(n + ino) {
			others++
		}
	}
	if others > n/150 {
		t.Errorf("it has %d of %d numbers that were not added", others, n)
	}
}

// TestFilterBits: filters travel on the wire and lie in the changelog, so every version must set the same bits.
func TestFilterBits(t *testing.T) {
	f := NewFilter(4)
	f.Add(1)
	f.Add(2)
	if want := (Filter{0x1002000800004, 0x2000000040400}); !slices.Equal(f, want) {
		t.Errorf("%#x, not %#x", f, want)
	}
}
