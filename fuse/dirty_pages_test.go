package fuse

import (
	"testing"
	"time"
)

func TestWaitForMappedPagesGrowsWithThem(t *testing.T) {
	got := mappedLongest("Cached: 7000000 kB\nDirty:   900000 kB\nWriteback:   100000 kB\n")
	if want := time.Hour + 10240*time.Second; got != want {
		t.Errorf("%v, want %v", got, want)
	}
}
