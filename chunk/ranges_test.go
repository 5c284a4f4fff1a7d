package chunk

import (
	"slices"
	"testing"
)

func TestWithout(t *testing.T) {
	list := []span{{0, 10}, {20, 10}, {40, 10}, {60, 10}}
	got := Without(list, []span{{0, 2}, {4, 2}, {8, 14}, {28, 25}, {55, 1}})
	if want := []span{{2, 2}, {6, 2}, {22, 6}, {60, 10}}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
